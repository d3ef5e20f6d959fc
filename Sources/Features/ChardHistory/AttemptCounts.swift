/// Counts of attempts by how they ended.
package struct AttemptCounts: Sendable, Hashable {
    package var succeeded = 0
    /// The attempts that failed for good.
    package var failed = 0
    package var retried = 0

    package init(succeeded: Int = 0, failed: Int = 0, retried: Int = 0) {
        self.succeeded = succeeded
        self.failed = failed
        self.retried = retried
    }

    /// Counts the attempt that an event ends. Returns nil for an event that is none of these outcomes.
    init?(_ subject: String) {
        switch subject {
        case "succeeded": succeeded = 1
        case "failed": failed = 1
        case "retried": retried = 1
        default: return nil
        }
    }

    package var total: Int { succeeded + failed + retried }
    package var errors: Int { failed + retried }
    /// The share of attempts that failed or were retried, or nil if there were none.
    package var errorRate: Double? { total > 0 ? Double(errors) / Double(total) : nil }

    package mutating func add(_ other: AttemptCounts) {
        succeeded += other.succeeded
        failed += other.failed
        retried += other.retried
    }
}
