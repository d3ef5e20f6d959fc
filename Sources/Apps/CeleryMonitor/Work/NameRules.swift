import ChardAlerts
import ChardHistory
import ChardMonitorModel
import Foundation

/// Judges one task name against its own history. It reads no clock and does no I/O.
struct NameRules {
    /// The shares of a name's earlier runs that failed, and of its earlier attempts that were retried.
    struct Usual: Sendable {
        var failed: Double
        var retried: Double
        /// Whether the shares are from before the last day. Later ones may be part of the incident, so they excuse
        /// nothing.
        var isEstablished: Bool
    }

    /// The runs that have failed since the last success.
    struct Streak {
        var count: Int
        /// When the first of them failed, in seconds since 1970.
        var since: Double
    }

    /// The limits for the usual shares.
    private enum UsualLimits {
        static let maxAge = 15 * day
        /// The most recent seconds, which never count.
        static let minAge = 600.0
        static let minSuccesses = 50
    }

    /// The limits for a streak of failures.
    private enum StreakLimits {
        static let minFailures = 3
        /// A streak must be less likely than this at the earlier share of failures, or have `certainFailures`.
        static let maxChance = 1e-5
        static let certainFailures = 20
        /// A streak is over after a quiet time of this many of its intervals, and of at least `minQuietSeconds`.
        static let quietIntervals = 3.0
        static let minQuietSeconds = 300.0
    }

    /// The limits for a slower run time.
    private enum SlowdownLimits {
        static let minEarlierRuns = 10
        /// The median must have grown by this factor, and by `minGrowthSeconds`.
        static let minFactor = 3.0
        static let minGrowthSeconds = 0.1
        static let minRuns = 20
        /// This many runs suffice if their median exceeds twice the earlier p99 by `extremeMarginSeconds`.
        static let minExtremeRuns = 3
        static let extremeMarginSeconds = 10.0
    }

    /// The limits for a task that has stopped arriving.
    private enum ArrivalLimits {
        static let minPeriods = 10
        /// A task is overdue after this many times its longest gap, and after at least `minQuietSeconds`.
        static let gapFactor = 3.0
        static let minQuietSeconds = 600.0
        /// A longer gap shows that the task has quiet nights.
        static let nightSeconds = 2 * hour
        /// An hour is busy with this many arrivals, and counts if it was busy on `minBusyDays` of the last seven.
        static let busyHourArrivals = 20
        static let minBusyDays = 4
    }

    let name: String
    /// The periods in which the name had events, the oldest first.
    let periods: [History.Period]
    let now: Double

    private static let hour = 3600.0
    private static let day = 86_400.0

    /// The name's usual shares over the last 15 days, without the last day if there are enough runs before it, and
    /// otherwise without the last ten minutes.
    var usual: Usual? {
        for age in [Self.day, UsualLimits.minAge] {
            let sum = Self.sum(periods.filter { (age..<UsualLimits.maxAge).contains(now - $0.time - $0.length) })
            guard sum.succeeded >= UsualLimits.minSuccesses else { continue }
            let failed = Double(sum.failed) / Double(sum.failed + sum.succeeded)
            return Usual(
                failed: failed,
                retried: Double(sum.retried) / Double(sum.total),
                isEstablished: age == Self.day
            )
        }
        return nil
    }

    private static func sum(_ periods: some Sequence<History.Period>) -> AttemptCounts {
        periods.reduce(into: AttemptCounts()) { $0.add($1.attempts) }
    }

    private func finding(rule: String, text: String, advice: String, seen: Double) -> Finding {
        let link = TaskNamePage.link(name)
        let key = AlertKey(rule: rule, subject: name)
        return Finding(
            severity: .warning,
            text: "Task \(name) \(text).",
            advice: advice,
            link: link,
            alert: key,
            seen: seen
        )
    }

    // MARK: Its last runs

    /// How many runs have failed since the last success, and since when. It is nil unless they are too many for chance
    /// and the task is still being sent.
    var streak: Streak? {
        let lastSuccess = periods.lastIndex { $0.attempts.succeeded > 0 }
        let start = lastSuccess.map { $0 + 1 } ?? 0
        let after = periods[start...]
        let sum = Self.sum(after)
        let failing = after.filter { $0.attempts.failed > 0 }
        guard sum.failed >= StreakLimits.minFailures, let first = failing.first, let last = failing.last else {
            return nil
        }

        // Runs that raise `Ignore` report no end, and may be its successes.
        let unreported = after.reduce(0) { $0 + $1.started } - sum.total
        guard unreported <= sum.failed / 2 else { return nil }

        let interval = (last.time - first.time) / Double(max(1, failing.count - 1))
        let quietSeconds = now - last.time - last.length
        guard quietSeconds < max(StreakLimits.minQuietSeconds, StreakLimits.quietIntervals * interval) else {
            return nil
        }

        guard Self.isBeyondChance(failures: sum.failed, after: Self.sum(periods[..<start])) else { return nil }
        return Streak(count: sum.failed, since: first.time)
    }

    private static func isBeyondChance(failures: Int, after earlier: AttemptCounts) -> Bool {
        let usualShare = Double(earlier.failed) / Double(earlier.failed + earlier.succeeded + 1)
        let chance = pow(usualShare, Double(failures))
        return chance < StreakLimits.maxChance || failures >= StreakLimits.certainFailures
    }

    /// The finding for a streak of failures.
    func failing(_ streak: Streak, cause: FailureGroup?) -> Finding {
        let exception = cause.flatMap { $0.exception.isEmpty ? nil : " with \($0.exception)" } ?? ""
        let advice = "Its last \(Format.count(streak.count)) runs failed. Fix the cause before you retry them."
        var finding = finding(
            rule: TaskFailingRule.name,
            text: "keeps failing\(exception)",
            advice: advice,
            seen: streak.since
        )
        finding.example = cause.flatMap { $0.exampleID.isEmpty ? nil : $0.exampleID }
        return finding
    }

    // MARK: Its run time

    /// A finding if the median run time has at least tripled, and exceeds the earlier 95th percentile.
    ///
    /// - Parameters:
    ///   - runtimes: The recent runs, followed by the earlier ones.
    ///   - version: The deployed version that the recent runs are from.
    func slower(_ runtimes: [(runs: Int, times: Percentiles?)], version: String?, since: Double) -> Finding? {
        let recent = runtimes[0]
        let earlier = runtimes[1]
        guard let median = recent.times?.p50, let old = earlier.times else { return nil }
        guard earlier.runs >= SlowdownLimits.minEarlierRuns else { return nil }

        let slowMedian = max(SlowdownLimits.minFactor * old.p50, old.p95, old.p50 + SlowdownLimits.minGrowthSeconds)
        guard median >= slowMedian else { return nil }

        // The first runs of a new process are slow, so a few runs suffice only if they are extremely slow.
        let isExtreme = median > 2 * old.p99 + SlowdownLimits.extremeMarginSeconds
        guard recent.runs >= (isExtreme ? SlowdownLimits.minExtremeRuns : SlowdownLimits.minRuns) else { return nil }

        let comparison = version.map { "on version \($0)" } ?? "than usual"
        let fix = version == nil ? "Its queue is growing. Check what the task calls." : "Check what the deploy changed."
        var finding = finding(
            rule: TaskSlowRule.name,
            text: "is \(Format.count(Int(median / old.p50))) times slower \(comparison)",
            advice: "Its median run time is \(Format.duration(median)), and was \(Format.duration(old.p50)). \(fix)",
            seen: since
        )
        finding.explains = [OldestMessageRule.name]
        return finding
    }

    // MARK: Its arrivals

    /// A finding if the task has not arrived for much longer than usual.
    ///
    /// - Parameter hearingSince: The end of the last gap in the events, during which the task may have arrived.
    func missing(hearingSince: Double) -> Finding? {
        let arrivals = periods.filter { $0.arrived > 0 }
        guard arrivals.count >= ArrivalLimits.minPeriods else { return nil }
        guard let first = arrivals.first, let last = arrivals.last else { return nil }
        let quietSince = max(last.time + last.length, hearingSince)
        let longestGap = Self.longestGap(between: arrivals)
        let limit = max(ArrivalLimits.minQuietSeconds, ArrivalLimits.gapFactor * longestGap)

        // Only a whole day shows a task's quiet nights. If it has any, only a whole week shows its quiet days.
        let neededDays: Double = longestGap > ArrivalLimits.nightSeconds ? 8 : 1
        let isPatternKnown = last.time - first.time >= neededDays * Self.day
        let isOverdue = isPatternKnown && now - quietSince > limit
        guard isOverdue || hasMissedBusyHour(arrivals, since: quietSince) else { return nil }

        // After about a day, the task's absence is taken to be intended.
        guard now - last.time < 2 * limit + Self.day else { return nil }
        return finding(
            rule: TaskMissingRule.name,
            text: "has stopped arriving",
            advice: "The last one arrived \(Format.ago(now - last.time)). Check its sender or its schedule.",
            seen: quietSince
        )
    }

    /// An estimate of the most seconds that have passed between two arrivals.
    private static func longestGap(between arrivals: [History.Period]) -> Double {
        let gaps = zip(arrivals, arrivals.dropFirst()).map { period, next in
            // Several arrivals share a period, though not evenly.
            let gapWithin = period.length * min(1, 4 / Double(period.arrived))
            return next.time - period.time - period.length + gapWithin
        }
        return gaps.max() ?? 0
    }

    /// Whether the task has missed an hour that was busy a week ago and on most days since.
    private func hasMissedBusyHour(_ arrivals: [History.Period], since: Double) -> Bool {
        var countsByHour: [Int: Int] = [:]
        for period in arrivals { countsByHour[Int(period.time / Self.hour), default: 0] += period.arrived }

        // An hour is left out at each end, because daylight saving can shift a busy hour by one.
        let firstHour = Int(max(since, now - Self.day) / Self.hour) + 2
        let endHour = Int(now / Self.hour) - 1
        return stride(from: firstHour, to: endHour, by: 1).contains { hour in
            let busyDays = (1...7).filter { daysAgo in
                (countsByHour[hour - 24 * daysAgo] ?? 0) >= ArrivalLimits.busyHourArrivals
            }
            return busyDays.count >= ArrivalLimits.minBusyDays && busyDays.contains(7)
        }
    }
}
