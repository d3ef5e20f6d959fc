import ChardAlerts
import ChardHistory
import ChardMonitorModel
import Foundation

/// Judges one task name against its own history. Pure.
struct NameRules {
    /// The shares of its earlier runs that failed, and of its earlier attempts that were retried.
    struct Usual: Sendable {
        var failed: Double
        var retried: Double
        /// Whether they are from before the last day. Later ones may be part of the incident, so they excuse nothing.
        var isEstablished: Bool
    }

    let name: String
    let periods: [History.Period]
    let now: Double

    private static let (hour, day) = (3600.0, 86_400.0)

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

    /// When its failures since its last success began, if they are too many for chance and it is still being sent.
    var streak: (count: Int, since: Double)? {
        let lastSuccess = periods.lastIndex { $0.attempts.succeeded > 0 } ?? -1
        let before = Self.sum(periods[..<(lastSuccess + 1)])
        let after = periods[(lastSuccess + 1)...]
        let sum = Self.sum(after)
        let failing = after.filter { $0.attempts.failed > 0 }
        guard sum.failed >= 3, let first = failing.first, let last = failing.last else { return nil }
        // Runs that raise `Ignore` report no end, and may be its successes.
        guard after.reduce(0, { $0 + $1.started }) - sum.total <= sum.failed / 2 else { return nil }
        let chance = pow(Double(before.failed) / Double(before.failed + before.succeeded + 1), Double(sum.failed))
        let interval = (last.time - first.time) / Double(max(1, failing.count - 1))
        let isCurrent = now - last.time - last.length < max(300, 3 * interval)
        return isCurrent && (chance < 1e-5 || sum.failed >= 20) ? (sum.failed, first.time) : nil
    }

    func failing(_ streak: (count: Int, since: Double), cause: FailureGroup?) -> Finding {
        let exception = cause.flatMap { $0.exception.isEmpty ? nil : " with \($0.exception)" } ?? ""
        let advice = "Its last \(Format.count(streak.count)) runs failed. Fix the cause before you retry them."
        var finding = finding(TaskFailingRule.name, "keeps failing\(exception)", advice, seen: streak.since)
        finding.example = cause.flatMap { $0.exampleID.isEmpty ? nil : $0.exampleID }
        return finding
    }

    // MARK: Its run time

    /// - Parameters:
    ///   - runtimes: The recent ones, and the earlier ones.
    ///   - version: The deployed version that the recent ones are from.
    func slower(_ runtimes: [(runs: Int, times: Percentiles?)], version: String?, since: Double) -> Finding? {
        guard let new = runtimes[0].times?.p50, let old = runtimes[1].times, runtimes[1].runs >= 10,
            new >= max(3 * old.p50, old.p95, old.p50 + 0.1)
        else { return nil }
        // The first runs of a new process are slow, but not by this much.
        guard runtimes[0].runs >= (new > 2 * old.p99 + 10 ? 3 : 20) else { return nil }
        var finding = finding(
            TaskSlowRule.name,
            "is \(Format.count(Int(new / old.p50))) times slower \(version.map { "on version \($0)" } ?? "than usual")",
            "Its median run time is \(Format.duration(new)), and was \(Format.duration(old.p50)). "
                + (version == nil
                    ? "Its queue is growing. Check what the task calls." : "Check what the deploy changed."),
            seen: since
        )
        finding.explains = [OldestMessageRule.name]
        return finding
    }

    // MARK: Its arrivals

    /// - Parameter hearingSince: The end of the last gap, in which it may have arrived.
    func missing(hearingSince: Double) -> Finding? {
        let arrivals = periods.filter { $0.arrived > 0 }
        guard arrivals.count >= 10, let first = arrivals.first, let last = arrivals.last else { return nil }
        let quietSince = max(last.time + last.length, hearingSince)
        let pause =
            zip(arrivals, arrivals.dropFirst()).map { one, next in
                // Several arrivals share a period, though not evenly.
                next.time - one.time - one.length + one.length * min(1, 4 / Double(one.arrived))
            }.max() ?? 0
        // Only a day shows its quiet nights. If it has any, only a week shows its quiet days.
        let isKnown = last.time - first.time >= (pause > 2 * Self.hour ? 8 : 1) * Self.day
        let limit = max(600, 3 * pause)
        guard isKnown && now - quietSince > limit || hasMissedBusyHour(arrivals, since: quietSince) else { return nil }
        // After that, its silence is the new normal.
        guard now - last.time < 2 * limit + Self.day else { return nil }
        return finding(
            TaskMissingRule.name,
            "has stopped arriving",
            "The last one arrived \(Format.ago(now - last.time)). Check its sender or its schedule.",
            seen: quietSince
        )
    }

    /// Whether it missed an hour that was busy a week ago and on most days since. Daylight saving can shift it by one.
    private func hasMissedBusyHour(_ arrivals: [History.Period], since: Double) -> Bool {
        let counts = arrivals.reduce(into: [:]) { $0[Int($1.time / Self.hour), default: 0] += $1.arrived }
        return stride(from: Int(max(since, now - Self.day) / Self.hour) + 2, to: Int(now / Self.hour) - 1, by: 1)
            .contains { hour in
                let busyDays = (1...7).filter { counts[hour - 24 * $0] ?? 0 >= 20 }
                return busyDays.count >= 4 && busyDays.contains(7)
            }
    }
}
