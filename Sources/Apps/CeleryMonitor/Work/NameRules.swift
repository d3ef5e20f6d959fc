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

    let name: String
    /// The periods in which the name had events, the oldest first.
    let periods: [History.Period]
    let now: Double

    private static let hour = 3600.0
    private static let day = 86_400.0

    /// The name's usual shares over the last 15 days, without the last day if there are enough runs before it, and
    /// otherwise without the last ten minutes.
    var usual: Usual? {
        for age in [Self.day, 600] {
            let sum = Self.sum(periods.filter { (age..<15 * Self.day).contains(now - $0.time - $0.length) })
            guard sum.succeeded >= 50 else { continue }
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

    private func finding(_ rule: String, _ text: String, _ advice: String, seen: Double) -> Finding {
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
    var streak: (count: Int, since: Double)? {
        let lastSuccess = periods.lastIndex { $0.attempts.succeeded > 0 } ?? -1
        let before = Self.sum(periods[..<(lastSuccess + 1)])
        let after = periods[(lastSuccess + 1)...]
        let sum = Self.sum(after)
        let failing = after.filter { $0.attempts.failed > 0 }
        guard sum.failed >= 3, let first = failing.first, let last = failing.last else { return nil }

        // Runs that raise `Ignore` report no end, and may be its successes.
        let unreported = after.reduce(0) { $0 + $1.started } - sum.total
        guard unreported <= sum.failed / 2 else { return nil }

        let usualShare = Double(before.failed) / Double(before.failed + before.succeeded + 1)
        let chance = pow(usualShare, Double(sum.failed))
        let interval = (last.time - first.time) / Double(max(1, failing.count - 1))
        let isCurrent = now - last.time - last.length < max(300, 3 * interval)
        return isCurrent && (chance < 1e-5 || sum.failed >= 20) ? (sum.failed, first.time) : nil
    }

    /// The finding for a streak of failures.
    func failing(_ streak: (count: Int, since: Double), cause: FailureGroup?) -> Finding {
        let exception = cause.flatMap { $0.exception.isEmpty ? nil : " with \($0.exception)" } ?? ""
        let advice = "Its last \(Format.count(streak.count)) runs failed. Fix the cause before you retry them."
        var finding = finding(TaskFailingRule.name, "keeps failing\(exception)", advice, seen: streak.since)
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
        guard let median = recent.times?.p50, let old = earlier.times, earlier.runs >= 10,
            median >= max(3 * old.p50, old.p95, old.p50 + 0.1)
        else { return nil }

        // The first runs of a new process are slow, so a few runs suffice only if they are extremely slow.
        let isExtreme = median > 2 * old.p99 + 10
        guard recent.runs >= (isExtreme ? 3 : 20) else { return nil }

        let comparison = version.map { "on version \($0)" } ?? "than usual"
        let fix = version == nil ? "Its queue is growing. Check what the task calls." : "Check what the deploy changed."
        var finding = finding(
            TaskSlowRule.name,
            "is \(Format.count(Int(median / old.p50))) times slower \(comparison)",
            "Its median run time is \(Format.duration(median)), and was \(Format.duration(old.p50)). \(fix)",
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
        guard arrivals.count >= 10, let first = arrivals.first, let last = arrivals.last else { return nil }
        let quietSince = max(last.time + last.length, hearingSince)
        let longestGap = Self.longestGap(between: arrivals)
        let limit = max(600, 3 * longestGap)

        // Only a whole day shows a task's quiet nights. If it has any, only a whole week shows its quiet days.
        let neededDays: Double = longestGap > 2 * Self.hour ? 8 : 1
        let isPatternKnown = last.time - first.time >= neededDays * Self.day
        let isOverdue = isPatternKnown && now - quietSince > limit
        guard isOverdue || hasMissedBusyHour(arrivals, since: quietSince) else { return nil }

        // After about a day, the task's absence is taken to be intended.
        guard now - last.time < 2 * limit + Self.day else { return nil }
        return finding(
            TaskMissingRule.name,
            "has stopped arriving",
            "The last one arrived \(Format.ago(now - last.time)). Check its sender or its schedule.",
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
            let busyDays = (1...7).filter { daysAgo in (countsByHour[hour - 24 * daysAgo] ?? 0) >= 20 }
            return busyDays.count >= 4 && busyDays.contains(7)
        }
    }
}
