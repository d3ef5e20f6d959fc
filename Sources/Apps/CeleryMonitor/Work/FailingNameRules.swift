import ChardAlerts
import ChardMonitorModel
import Foundation

/// Names the tasks whose recent attempts fail or keep being retried. It reads no clock and does no I/O.
struct FailingNameRules {
    private typealias Tally = RecentAttempts.Tally

    /// The attempts of a name in a period in which it is failing.
    private struct FailingPeriod {
        var tally: Tally
        var seconds: Double
    }

    /// The limits of the rules. A share is a fraction of the attempts, from 0 to 1.
    private enum Threshold {
        /// A name has recovered after this many successes, if the share of failures is below `recoveredShare`.
        static let recoveredSuccesses = 10
        static let recoveredShare = 0.05

        /// This many polls count as retries, if the name's usual share of retries is below `rareRetryShare`.
        static let polls = 50
        static let rareRetryShare = 0.1

        /// A name with more unreported runs than this for each failure is not judged.
        static let unreportedPerFailure = 9
        /// The failures that suffice if no run has succeeded.
        static let failuresWithoutSuccess = 3

        /// The failures from which their share is compared with the usual one.
        static let failuresToCompare = 10
        /// By how much the share of failures must exceed the usual one.
        static let excessShare = 0.1
        /// The share of failures that always suffices, with and without an established usual share.
        static let establishedShare = 0.5
        static let unestablishedShare = 0.25

        /// A name whose usual share of retries is above this has no retry storms.
        static let habitualRetryShare = 0.7
        /// A storm has a larger share of failed and retried attempts than this.
        static let stormShare = 0.8
        /// A storm has `burstAttempts` such attempts, or `sustainedAttempts` over at least `sustainedSeconds`.
        static let burstAttempts = 50
        static let sustainedAttempts = 10
        static let sustainedSeconds = 20.0
    }

    let counts: RecentAttempts
    /// How often each task name usually fails.
    let usual: [String: NameRules.Usual]
    let now: Double

    /// One finding for each name that is failing, by the attempts under these keys.
    func findings(among keys: [RecentAttempts.Key]) -> [Finding] {
        Dictionary(grouping: keys, by: \.name).compactMap { name, keys in
            guard let period = failingPeriod(of: name, keys: keys) else { return nil }
            return Self.finding(name: name, period: period, cause: counts.cause(keys, now: now))
        }
    }

    /// The longest period in which a name is failing, preferring one without any success. Nil if there is none.
    private func failingPeriod(of name: String, keys: [RecentAttempts.Key]) -> FailingPeriod? {
        let countsPolls = isPollingUnusual(for: name)
        var longest: FailingPeriod?
        for seconds in RecentAttempts.periods {
            var tally = counts.total(of: keys, since: now - seconds)
            if countsPolls, tally.polled >= Threshold.polls { tally.retried += tally.polled }

            let hasRecovered = tally.succeeded >= Threshold.recoveredSuccesses && tally.share < Threshold.recoveredShare
            if hasRecovered { break }
            guard Self.isFailing(tally, usual: usual[name]) else { continue }

            if let longest, longest.tally.succeeded == 0, tally.succeeded != 0 { continue }
            longest = FailingPeriod(tally: tally, seconds: seconds)
        }
        return longest
    }

    /// Polling is a storm only for a task that hardly ever retries. Celery's own tasks poll by design.
    private func isPollingUnusual(for name: String) -> Bool {
        guard let retriedShare = usual[name]?.retried else { return false }
        return retriedShare < Threshold.rareRetryShare && !name.hasPrefix("celery.")
    }

    private static func isFailing(_ tally: Tally, usual: NameRules.Usual?) -> Bool {
        // A task that usually ends with `Ignore` or `replace` reports only its failures.
        if tally.unreported > Threshold.unreportedPerFailure * tally.bad { return false }

        let alwaysFails = tally.failed >= Threshold.failuresWithoutSuccess && tally.succeeded == 0
        return alwaysFails || failsOften(tally, usual: usual) || isRetryStorm(tally, usual: usual)
    }

    private static func failsOften(_ tally: Tally, usual: NameRules.Usual?) -> Bool {
        guard tally.failed >= Threshold.failuresToCompare else { return false }

        let isEstablished = usual?.isEstablished ?? false
        var limit = isEstablished ? Threshold.establishedShare : Threshold.unestablishedShare
        if let failedShare = usual?.failed { limit = min(failedShare + Threshold.excessShare, limit) }
        return lowerBound(tally.failed, of: tally.failed + tally.succeeded) >= limit
    }

    private static func isRetryStorm(_ tally: Tally, usual: NameRules.Usual?) -> Bool {
        if let usual, usual.isEstablished, usual.retried > Threshold.habitualRetryShare { return false }

        // Tasks that succeed at their second or third attempt are ordinary, and so is a short burst of retries.
        let seconds = tally.last - tally.first
        let isSustained = tally.bad >= Threshold.sustainedAttempts && seconds >= Threshold.sustainedSeconds
        return tally.share > Threshold.stormShare && (tally.bad >= Threshold.burstAttempts || isSustained)
    }

    /// The lower end of Wilson's interval, at two standard deviations.
    private static func lowerBound(_ count: Int, of total: Int) -> Double {
        let k = Double(count)
        let n = Double(total)
        return (k + 2 - 2 * (k * (n - k) / n + 1).squareRoot()) / (n + 4)
    }

    private static func finding(name: String, period: FailingPeriod, cause: RecentAttempts.Cause?) -> Finding {
        let tally = period.tally
        let isStorm = tally.retried > tally.failed
        let verb =
            if isStorm {
                "keeps retrying"
            } else if tally.succeeded == 0 {
                "keeps failing"
            } else {
                "fails often"
            }
        let exception = cause?.exception.map { isStorm ? " after \($0)" : " with \($0)" } ?? ""
        let attempts = Format.number(tally.total, tally.retried > 0 ? "attempt" : "run")
        let failed = tally.succeeded == 0 ? attempts : "\(Format.count(tally.bad)) of \(attempts)"
        let fix = isStorm ? "Check what the task calls, or pause it." : "Fix the cause before you retry them."

        var finding = Finding(
            severity: .warning,
            text: "Task \(name) \(verb)\(exception).",
            advice: "\(failed) failed in the last \(Format.duration(period.seconds)). " + fix,
            link: TaskNamePage.link(name),
            alert: AlertKey(rule: TaskFailingRule.name, subject: name),
            messages: tally.bad,
            seen: tally.first
        )
        finding.example = cause?.id
        return finding
    }
}
