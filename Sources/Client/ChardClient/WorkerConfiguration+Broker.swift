import ChardBroker
import ChardRabbitMQ
import ChardRedisBroker

extension WorkerConfiguration {
    /// The only place that chooses the implementation of the broker contract.
    package func makeBroker() -> any Broker { broker.isRedis ? RedisBroker(self) : RabbitMQBroker(self) }

    /// For commands: a silent client that has connected, so that an unavailable broker fails them early. The caller stops it.
    package func connectToBroker(name: String) async throws(BrokerError) -> any BrokerClient {
        let client = makeBroker().silentClient(name: name)
        do {
            try await client.perform(timeout: max(.seconds(4), broker.connectTimeout)) { _ in }
            return client
        } catch {
            client.stop()
            throw error
        }
    }
}
