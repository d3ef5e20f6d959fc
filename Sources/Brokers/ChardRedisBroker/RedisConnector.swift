import ChardIO
import ChardRedis
import Logging

/// Tries the broker's URLs in turn, with growing pauses, and releases the leases of connections that have ended.
struct RedisConnector {
    let broker: RedisBroker
    let name: String
    private let logger: Logger
    /// Well below a lease, which has to be renewed soon after the server is back.
    private var backoff = Backoff(from: .milliseconds(100), to: .seconds(2))
    private var index: Int
    private var failures = 0
    private var connectedAt = MonotonicTime.distantFuture
    private(set) var nextAttempt = MonotonicTime(nanoseconds: 0)
    /// The calls that release the leases that nobody renews any more, which returns their messages sooner.
    var abandoned: [ScriptCall] = []

    init(_ broker: RedisBroker, name: String, logger: Logger) {
        self.broker = broker
        self.name = name
        self.logger = logger
        index = broker.configuration.broker.failover == .shuffle ? .random(in: broker.urls.indices) : 0
    }

    /// Makes one attempt. Call `succeeded` or `failed` when the connection has been set up.
    mutating func connect() throws(BrokerError) -> RedisBrokerLink {
        let link = try RedisBrokerLink(broker, url: broker.urls[index], name: name, attempt: failures)
        try link.checkServer()
        while let release = abandoned.last {
            do throws(BrokerError) {
                _ = try link.call(release, "returning messages")
            } catch  where !error.endsConnection {
                // The lease ends by itself.
            }
            abandoned.removeLast()
        }
        return link
    }

    mutating func abandon(_ lease: RedisLease) {
        abandoned.append(ScriptCall(broker.scripts.releaseLease, lease.id))
    }

    mutating func succeeded() {
        failures = 0
        connectedAt = .now
        logger.info("connected to \(broker.urls[index]) as \"\(name)\"")
    }

    mutating func failed(_ error: BrokerError) {
        failures += 1
        if failures.nonzeroBitCount == 1 { logger.error("\(error); retrying (attempt \(failures))") }
        index = (index + 1) % broker.urls.count
        nextAttempt = .now.advanced(byNanoseconds: failures.isMultiple(of: broker.urls.count) ? backoff.next() : 0)
    }

    /// A server that accepts connections and then fails them at once gets the same pauses as one that refuses them.
    mutating func lost(_ error: BrokerError) {
        logger.warning("the connection to the broker was lost: \(error)")
        let hasLasted = MonotonicTime.now.nanoseconds(since: connectedAt) > Duration.seconds(2).nanoseconds
        if hasLasted { backoff.reset() }
        nextAttempt = .now.advanced(byNanoseconds: hasLasted ? 0 : backoff.next())
    }
}
