import ChardBroker
import ChardRabbitMQ
import ChardRedisBroker

extension WorkerConfiguration {
    /// The only place that chooses the implementation of the broker contract.
    package func makeBroker() -> any Broker { broker.isRedis ? RedisBroker(self) : RabbitMQBroker(self) }

    /// Returns a connected client that logs nothing, so that a command fails early if the broker is unavailable.
    ///
    /// The caller must stop the client.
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
