import CeleryProtocol
import ChardIO
import ChardRedis
import Logging
import Synchronization

/// Measures the queues of a Redis broker, and the server. It only reads, and runs no script.
///
/// The cost depends on the number of queues and on what Chard's workers have prefetched. It does not depend on the
/// backlog, the delayed messages or the other keys of the database.
package final class RedisInspector: QueueInspector {
    private struct State {
        var discovery = RedisQueueDiscovery()
        var trends = RedisQueueTrends()
    }

    private static let timeout = Duration.seconds(5)
    private static let searchPageSize = 100

    private let client: RedisBrokerClient
    private let watched: Set<String>
    private let state = Mutex(State())

    /// - Parameter watched: Queues to report besides the configured ones, even if Redis has no key for them.
    package init(_ configuration: WorkerConfiguration, watching watched: [String] = []) {
        let name = "chard inspector"
        let catalogue = configuration.catalogue
        let logger = Logger(label: name) { _ in SwiftLogNoOpLogHandler() }
        client = RedisBrokerClient(RedisBroker(configuration), name: name, logger: logger)
        let configured = (catalogue.queues + (catalogue.partitions?.queues ?? [])).filter { $0.broadcast == nil }
        self.watched = Set(watched + configured.map(\.name))
    }

    package func metrics() async throws -> [QueueMetrics] { try await inspect().queues }

    /// Rates and waiting times come from comparing calls, so the first call has none.
    ///
    /// - Parameter reported: Further queues, such as those that workers say they consume.
    package func inspect(
        including reported: Set<String> = []
    ) async throws(BrokerError) -> (queues: [QueueMetrics], server: RedisServerState) {
        try await client.call(timeout: Self.timeout) { [self] (_, publisher) throws(BrokerError) in
            // Calls run one at a time, on the client's thread.
            var next = state.withLock { $0 }
            let bound = try next.discovery.advance(on: publisher.link)
            let reading = try RedisReading(publisher.link, named: watched.union(reported), bound: bound)
            let queues = next.trends.add(reading.queues, at: Double(MonotonicTime.now.nanoseconds) / 1e9)
            state.withLock { [next] in $0 = next }
            return (queues.map { $0.sharing(reading.server.heldByOthers) }, reading.server)
        }
    }

    /// Searches the delayed messages of the queues, the earliest first, until a limit is reached.
    ///
    /// - Parameter read: Gets each message that contains `text`. The search ends when it returns a value.
    package func findDelayed<Value: Sendable>(
        containing text: String,
        in queues: [String],
        limit: Int,
        timeout: Duration,
        read: @escaping @Sendable (DeliveryBatch, _ queue: String) -> Value?
    ) async throws(BrokerError) -> Value? {
        try await client.call(timeout: Self.timeout) { (_, publisher) throws(BrokerError) -> Value? in
            let link = publisher.link
            let attempt = "searching delayed messages"
            let wanted = Array(text.utf8)
            let keys = link.broker.keys
            let deadline = MonotonicTime.now.advanced(by: timeout)
            var searchedCount = 0
            var reader = KombuReader()

            for queue in queues {
                var rank = 0
                while searchedCount < limit, MonotonicTime.now < deadline {
                    let page = RedisCommand("ZRANGE", keys.delayed(queue), rank, rank + Self.searchPageSize - 1)
                    let receipts = try link.call(page, attempt).texts
                    if receipts.isEmpty { break }
                    rank += receipts.count
                    searchedCount += receipts.count

                    let records = try link.call(RedisCommand("HMGET", key: keys.unacked, arguments: receipts), attempt)
                    for record in (records.array ?? []).compactMap(\.bytes) where record.contains(wanted) {
                        guard let message = KombuMessage.parts(ofRecord: record)?.message else { continue }
                        var bytes: [UInt8] = []
                        let parts = reader.append(message, from: queue, to: &bytes)
                        let batch = DeliveryBatch(bytes: bytes, deliveries: [BrokerDelivery(parts, channel: 0, tag: 0)])
                        if let value = read(batch, queue) { return value }
                    }
                }
            }
            return nil
        }
    }
}

extension QueueMetrics {
    fileprivate func sharing(_ heldByOthers: Int) -> QueueMetrics {
        var metrics = self
        metrics.uncounted?.maxHeld = heldByOthers
        return metrics
    }
}
