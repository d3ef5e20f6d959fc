import Foundation

/// How often one task name fails in a group, such as a worker or an app version, and how often it fails elsewhere.
struct FailureComparison {
    /// The G statistic from which a difference is significant. Chance reaches it about once in 100,000 tests.
    private static let significance = 19.0

    var name: String
    /// The attempts in the group.
    var own: RecentAttempts.Tally
    /// The number of attempts elsewhere.
    private var others: Double
    /// The share of those that failed.
    private var othersShare: Double

    /// Returns nil unless the task has run both in the group and elsewhere.
    init?(_ name: String, _ own: RecentAttempts.Tally, othersBad: Int, of others: Int) {
        guard own.total > 0, others > 0 else { return nil }
        self.name = name
        self.own = own
        self.others = Double(others)
        othersShare = Double(othersBad) / Double(others)
    }

    /// The share of the group's attempts that would fail elsewhere.
    static func expected(_ comparisons: [FailureComparison]) -> Double {
        let expectedFailures = comparisons.reduce(0.0) { $0 + Double($1.own.total) * $1.othersShare }
        let attempts = comparisons.reduce(0) { $0 + $1.own.total }
        return expectedFailures / Double(attempts)
    }

    /// Whether the difference is large, and too unlikely to be chance even in a fleet of hundreds of workers.
    static func standsOut(_ comparisons: [FailureComparison]) -> Bool {
        let own = comparisons.reduce(RecentAttempts.Tally()) { $0 + $1.own }
        guard own.bad >= 5, own.failed >= 3 || own.retried >= 10 else { return false }

        let expected = expected(comparisons)
        let excess = own.share - expected
        guard excess >= 0.3 || (excess >= 0.05 && own.share >= 2 * expected) else { return false }

        // The others' share is weighted by the group's mix of names, so it is worth this number of attempts.
        let size = Double(own.total)
        let othersSize = size * size / comparisons.reduce(0.0) { $0 + pow(Double($1.own.total), 2) / $1.others }

        // A G-test compares both shares with the one that they would have in common.
        let common = (own.share * size + expected * othersSize) / (size + othersSize)
        let ownTerm = size * divergence(of: own.share, from: common)
        let othersTerm = othersSize * divergence(of: expected, from: common)
        return 2 * (ownTerm + othersTerm) >= significance
    }

    /// The Kullback–Leibler divergence between two shares of failures.
    private static func divergence(of share: Double, from common: Double) -> Double {
        let failures = share > 0 ? share * log(share / common) : 0
        let successes = share < 1 ? (1 - share) * log((1 - share) / (1 - common)) : 0
        return failures + successes
    }
}
