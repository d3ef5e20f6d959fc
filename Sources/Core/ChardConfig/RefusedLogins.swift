import ChardIO
import Synchronization

/// What brokers said to this process' logins, whichever connection they were for.
///
/// Who lives on the connections that are still open may otherwise learn of a new password long after it is in force.
package enum RefusedLogins {
    /// Longer than the longest wait between two attempts.
    private static let patience = Duration.seconds(30)
    /// In nanoseconds of `MonotonicTime`; 0: none was refused.
    private static let last = Atomic<Int64>(0)

    package static func note() { last.store(MonotonicTime.now.nanoseconds, ordering: .relaxed) }

    /// Whether one was refused a moment ago.
    package static var areRecent: Bool {
        let last = last.load(ordering: .relaxed)
        return last > 0 && MonotonicTime.now.nanoseconds - last < patience.nanoseconds
    }
}
