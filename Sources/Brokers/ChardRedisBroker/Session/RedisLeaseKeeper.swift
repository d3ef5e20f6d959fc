import ChardIO
import ChardRedis
import Logging
import Synchronization

/// Renews a lease on a connection and a thread of its own, whenever the session's renewal is overdue.
///
/// The session's renewals wait behind its fetches, and a large message on a slow link can outlast the lease.
final class RedisLeaseKeeper {
    /// The time of the session's last renewal, which both threads use.
    private final class LastRenewal: Sendable {
        let nanoseconds = Atomic<Int64>(MonotonicTime.now.nanoseconds)
    }

    /// Runs on the keeper's thread, and is connected only while the renewal is overdue.
    private final class Loop: ReactorSource {
        /// The part of a lease after which the session's renewal is overdue.
        private static let overdueFraction = 0.4

        private var connector: RedisConnector
        private let lease: String
        private let last: LastRenewal
        private var link: RedisBrokerLink?

        init(_ connector: RedisConnector, lease: String, last: LastRenewal) {
            self.connector = connector
            self.lease = lease
            self.last = last
        }

        var interest: ReactorInterest? { nil }

        func turn(now: MonotonicTime, ready: ReactorEvents) -> MonotonicTime {
            let broker = connector.broker
            let renewed = MonotonicTime(nanoseconds: last.nanoseconds.load(ordering: .relaxed))
            let due = renewed.advanced(by: broker.keys.settings.lease * Self.overdueFraction)
            guard now >= due else {
                link = nil
                return due
            }
            do throws(BrokerError) {
                if link == nil { link = try connector.connect() }
                _ = try link?.call(ScriptCall(broker.scripts.renewLease, lease, 0), "renewing the lease")
            } catch {
                link = nil
                connector.failed(error)
            }
            return .now.advanced(by: broker.renewal)
        }

        func shutDown() { link = nil }
    }

    private let last = LastRenewal()
    private let reactor: Reactor

    init(_ broker: RedisBroker, name: String, lease: String) {
        reactor = Reactor(name: "redis-lease") { [last] _ in
            // The session reports an outage.
            let logger = Logger(label: name) { _ in SwiftLogNoOpLogHandler() }
            return [Loop(RedisConnector(broker, name: name + " lease", logger: logger), lease: lease, last: last)]
        }
    }

    deinit { reactor.stop() }

    func noteRenewal() { last.nanoseconds.store(MonotonicTime.now.nanoseconds, ordering: .relaxed) }
}
