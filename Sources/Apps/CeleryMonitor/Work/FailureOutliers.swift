/// Finds the workers and app versions on which tasks fail far more often than the same task names do elsewhere.
struct FailureOutliers {
    typealias Key = RecentAttempts.Key
    private typealias StepsByName = [String: RecentAttempts.Steps]

    /// A worker or a version that stands out.
    struct Outlier {
        /// All keys of the worker or the version.
        var keys: [Key]
        /// The task names that fail there, the one with the most failures first.
        var names: [String]
        var tally: RecentAttempts.Tally
        /// The share of failed attempts elsewhere, for the same mix of names.
        var expected: Double
        /// The seconds over which `tally` was counted.
        var period: Double

        /// The keys of the task names that fail.
        var failingKeys: [Key] { keys.filter { names.contains($0.name) } }
    }

    /// The attempts of the other groups that a group is compared with.
    private enum Baseline {
        /// The attempts since the group began to fail.
        case concurrent
        /// All attempts that are still counted.
        case includingPast
    }

    /// A group with fewer failed attempts is not examined.
    private static let minFailures = 5
    /// A longer period is preferred if its share of failures is at least this fraction of a shorter one's.
    private static let minRetainedShare = 0.9
    /// A group has recovered after this many recent successes, if its share of failures has fallen by `recoveryFactor`.
    private static let minSuccessesToRecover = 10
    private static let recoveryFactor = 4.0

    let counts: RecentAttempts
    let now: Double

    /// The workers that stand out, by name.
    func workers(among keys: [Key]) -> [String: Outlier] {
        outliers(among: keys, groupedBy: { $0.worker }, baselines: [.concurrent])
    }

    /// The versions that stand out. After a complete rollout, only the past is left to compare with.
    func versions(among keys: [Key]) -> [String: Outlier] {
        outliers(among: keys, groupedBy: { $0.version }, baselines: [.concurrent, .includingPast])
    }

    /// - Parameter baselines: The baselines to try, in order, until a group stands out against one.
    private func outliers(
        among keys: [Key],
        groupedBy subject: (Key) -> String?,
        baselines: [Baseline]
    ) -> [String: Outlier] {
        let groups = Dictionary(grouping: keys, by: subject)
        guard groups.count > 1 else { return [:] }

        let everywhere = counts.byName(keys)
        var outliers: [String: Outlier] = [:]
        for case (let subject?, let group) in groups where !subject.isEmpty {
            guard counts.total(of: group, since: -.infinity).bad >= Self.minFailures else { continue }
            for baseline in baselines where outliers[subject] == nil {
                guard let outlier = outlier(of: group, in: everywhere, baseline: baseline) else { continue }
                if !hasRecovered(outlier) { outliers[subject] = outlier }
            }
        }
        return outliers
    }

    /// Compares one group with all others in each period. Returns nil if it stands out in none.
    ///
    /// - Parameter everywhere: The counts of all groups, including this one.
    private func outlier(of group: [Key], in everywhere: StepsByName, baseline: Baseline) -> Outlier? {
        let own = counts.byName(group)
        var best: Outlier?
        for period in RecentAttempts.periods {
            let firstFailure = counts.total(of: group, since: now - period).first
            let since = max(now - period, firstFailure)
            let failing = Self.standingOut(Self.compare(own, with: everywhere, since: since, baseline: baseline))
            guard !failing.isEmpty else { continue }

            let tally = failing.reduce(RecentAttempts.Tally()) { $0 + $1.own }
            if let best, tally.share < best.tally.share * Self.minRetainedShare { continue }

            let worstFirst = failing.filter { $0.own.bad > 0 }.sorted { ($1.own.bad, $0.name) < ($0.own.bad, $1.name) }
            best = Outlier(
                keys: group,
                names: worstFirst.map(\.name),
                tally: tally,
                expected: FailureComparison.expected(failing),
                period: period
            )
        }
        return best
    }

    private func hasRecovered(_ outlier: Outlier) -> Bool {
        let lately = counts.total(of: outlier.failingKeys, since: now - RecentAttempts.periods[0])
        guard lately.succeeded >= Self.minSuccessesToRecover else { return false }
        return lately.share < outlier.tally.share / Self.recoveryFactor
    }

    /// The names that stand out one by one, or else all names if they do so together.
    ///
    /// A bad deploy may break one name among many that work, or each of many names a few times.
    private static func standingOut(_ comparisons: [FailureComparison]) -> [FailureComparison] {
        let individually = comparisons.filter { FailureComparison.standsOut([$0]) }
        if !individually.isEmpty { return individually }
        return FailureComparison.standsOut(comparisons) ? comparisons : []
    }

    /// Compares each task name that has run both in a group and outside it.
    private static func compare(
        _ group: StepsByName,
        with everywhere: StepsByName,
        since: Double,
        baseline: Baseline
    ) -> [FailureComparison] {
        let baselineStart = baseline == .concurrent ? since : -.infinity
        return group.compactMap { name, steps in
            guard let all = everywhere[name]?.tally(since: baselineStart) else { return nil }
            let own = steps.tally(since: baselineStart)
            let othersBad = all.bad - own.bad
            let othersTotal = all.total - own.total
            return FailureComparison(name, steps.tally(since: since), othersBad: othersBad, of: othersTotal)
        }
    }
}
