/// What the command line needs of an AMQP connection, beside declaring a topology.
package protocol BrokerAdmin: TopologyBroker {
    /// As the broker says it, e.g. `3.10.8`; empty when it does not.
    var brokerVersion: String { get }
    /// What waits in the queue and who consumes it; nil when there is no such queue.
    func status(ofQueue name: String) async throws -> QueueStatus?
    func exchangeExists(_ name: String) async throws -> Bool
    func close() async
}
