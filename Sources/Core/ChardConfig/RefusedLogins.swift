import ChardIO
import Synchronization

/// Records when a broker last refused a login of this process, on any connection.
///
/// A process whose other connections stay open would otherwise notice a changed password late.
package enum RefusedLogins {
    /// How long a refusal counts as recent. This exceeds the longest wait between two attempts.
    private static let window = Duration.seconds(30)
    /// The time of the last refusal in nanoseconds of `MonotonicTime`, or 0 if there was none.
    private static let last = Atomic<Int64>(0)

    package static func note() { last.store(MonotonicTime.now.nanoseconds, ordering: .relaxed) }

    /// Whether a login was refused recently.
    package static var areRecent: Bool {
        let last = last.load(ordering: .relaxed)
        return last > 0 && MonotonicTime.now.nanoseconds - last < window.nanoseconds
    }
}
