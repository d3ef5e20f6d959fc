import ChardAlerts
import ChardMonitorModel
import Foundation

/// Names the versions, workers and task names whose attempts fail. Pure.
struct FailureRules {
    private typealias Key = RecentAttempts.Key
    private typealias Tally = RecentAttempts.Tally

    /// Cells that fail far more often than the same task names do elsewhere.
    private struct Outlier {
        var keys: [Key]
        /// The most failures first.
        var names: [String]
        var tally: Tally
        /// The share of failed attempts elsewhere, for the same mix of names.
        var expected: Double
        var period: Double
    }

    let counts: RecentAttempts
    let workers: [WorkerStatus]
    /// By task name.
    let usual: [String: NameRules.Usual]
    let now: Double

    /// Of each kind.
    private static let maxFindings = 20

    /// The attempts of a version or worker that stands out do not count against their task names.
    var findings: [Finding] {
        let online = Dictionary(workers.filter(\.isAlive).map { ($0.name, $0.appVersion) }) { first, _ in first }
        let all = Array(counts.cells.keys)
        let current = all.filter { online[$0.worker] == .some($0.version) }
        var ofWorkers = outliers(among: current, by: { $0.worker }, comparesWithPast: false)
        var findings = [Finding]()
        var explained = Set<Key>()
        for (version, outlier) in outliers(among: all, by: { $0.version }, comparesWithPast: true) {
            // If the version works on other workers, the fault is with those that stand out.
            let others = outlier.keys.filter { ofWorkers[$0.worker] == nil && outlier.names.contains($0.name) }
            let rest = tally(of: others, since: outlier.tally.first)
            if rest.total >= 5, rest.share < outlier.tally.share / 2, rest.bad * 2 < outlier.tally.bad { continue }
            explained.formUnion(outlier.keys.filter { outlier.names.contains($0.name) })
            let running = Set(outlier.keys.map(\.worker)).filter { online[$0] == .some(version) }.sorted()
            for worker in running { ofWorkers[worker] = nil }
            if !running.isEmpty { findings.append(finding(outlier, version: version, on: running)) }
        }
        for (worker, outlier) in ofWorkers {
            explained.formUnion(outlier.keys.filter { outlier.names.contains($0.name) })
            findings.append(finding(outlier, worker: worker))
        }
        return Self.worst(findings) + Self.worst(failingNames(all.filter { !explained.contains($0) }))
    }

    private static func worst(_ findings: [Finding]) -> [Finding] {
        Array(findings.sorted { ($1.messages, $0.text) < ($0.messages, $1.text) }.prefix(maxFindings))
    }

    private func tally(of keys: [Key], since: Double) -> Tally {
        keys.reduce(Tally()) { $0 + (counts.cells[$1]?.steps.tally(since: since) ?? Tally()) }
    }

    // MARK: Task names

    private func failingNames(_ keys: [Key]) -> [Finding] {
        Dictionary(grouping: keys, by: \.name).compactMap { name, keys in
            var found: (tally: Tally, period: Double)?
            for period in RecentAttempts.periods {
                var tally = tally(of: keys, since: now - period)
                // Polling is a storm only for a task that hardly ever retries. Celery's own ones poll by design.
                if usual[name]?.retried ?? 1 < 0.1, tally.polled >= 50, !name.hasPrefix("celery.") {
                    tally.retried += tally.polled
                }
                // It has recovered.
                if tally.succeeded >= 10, tally.share < 0.05 { break }
                guard Self.isFailing(tally, usual[name]) else { continue }
                if found?.tally.succeeded != 0 || tally.succeeded == 0 { found = (tally, period) }
            }
            return found.map { finding(name: name, $0.tally, period: $0.period, counts.cause(keys, now: now)) }
        }
    }

    private static func isFailing(_ tally: Tally, _ usual: NameRules.Usual?) -> Bool {
        // A task that usually ends with `Ignore` or `replace` reports only its failures.
        if tally.unreported > 9 * tally.bad { return false }
        if tally.failed >= 3, tally.succeeded == 0 { return true }
        let limit = min((usual?.failed ?? 1) + 0.1, usual?.isEstablished == true ? 0.5 : 0.25)
        if tally.failed >= 10, lowerBound(tally.failed, of: tally.failed + tally.succeeded) >= limit { return true }
        if let usual, usual.isEstablished, usual.retried > 0.7 { return false }
        // Tasks that succeed at their second or third attempt are ordinary, and so is a short burst of retries.
        return tally.share > 0.8 && (tally.bad >= 50 || tally.bad >= 10 && tally.last - tally.first >= 20)
    }

    /// The lower end of Wilson's interval, at two standard deviations.
    private static func lowerBound(_ count: Int, of total: Int) -> Double {
        let k = Double(count)
        let n = Double(total)
        return (k + 2 - 2 * (k * (n - k) / n + 1).squareRoot()) / (n + 4)
    }

    private func finding(name: String, _ tally: Tally, period: Double, _ cause: RecentAttempts.Cause?) -> Finding {
        let isStorm = tally.retried > tally.failed
        let verb = isStorm ? "keeps retrying" : tally.succeeded == 0 ? "keeps failing" : "fails often"
        let noun = tally.retried > 0 ? "attempt" : "run"
        let failed = tally.succeeded == 0 ? "" : "\(Format.count(tally.bad)) of "
        var finding = Finding(
            severity: .warning,
            text: "Task \(name) \(verb)\(cause?.exception.map { isStorm ? " after \($0)" : " with \($0)" } ?? "").",
            advice: "\(failed)\(Format.number(tally.total, noun)) failed in the last \(Format.duration(period)). "
                + (isStorm ? "Check what the task calls, or pause it." : "Fix the cause before you retry them."),
            link: TaskNamePage.link(name),
            alert: AlertKey(rule: TaskFailingRule.name, subject: name),
            messages: tally.bad,
            seen: tally.first
        )
        finding.example = cause?.id
        return finding
    }

    // MARK: Workers and versions

    /// - Parameter comparesWithPast: Whether the others also count from before a group began to fail. A complete
    ///   rollout leaves nothing else to compare with.
    private func outliers(among keys: [Key], by group: (Key) -> String?, comparesWithPast: Bool) -> [String: Outlier] {
        let groups = Dictionary(grouping: keys, by: group)
        guard groups.count > 1 else { return [:] }
        let everywhere = counts.byName(keys)
        var found: [String: Outlier] = [:]
        for case (let subject?, let keys) in groups where !subject.isEmpty {
            guard tally(of: keys, since: -.infinity).bad >= 5 else { continue }
            found[subject] =
                outlier(keys, everywhere, othersSince: nil)
                ?? (comparesWithPast ? outlier(keys, everywhere, othersSince: -.infinity) : nil)
        }
        return found
    }

    /// - Parameter othersSince: Nil for the time of the group's first failure.
    private func outlier(_ keys: [Key], _ everywhere: [String: RecentAttempts.Steps], othersSince: Double?) -> Outlier?
    {
        let own = counts.byName(keys)
        var found: Outlier?
        for period in RecentAttempts.periods {
            let since = max(now - period, tally(of: keys, since: now - period).first)
            let pairs = own.compactMap { name, steps -> Comparison? in
                let from = othersSince ?? since
                guard let all = everywhere[name]?.tally(since: from) else { return nil }
                let mine = steps.tally(since: from)
                return Comparison(
                    name,
                    steps.tally(since: since),
                    othersBad: all.bad - mine.bad,
                    of: all.total - mine.total
                )
            }
            // A bad deploy may break one name among many that work, or each of many names a few times.
            let single = pairs.filter { Comparison.standsOut([$0]) }
            let failing = single.isEmpty && Comparison.standsOut(pairs) ? pairs : single
            guard !failing.isEmpty else { continue }
            let names = failing.filter { $0.own.bad > 0 }.sorted { ($1.own.bad, $0.name) < ($0.own.bad, $1.name) }
            let sum = failing.reduce(Tally()) { $0 + $1.own }
            let outlier = Outlier(
                keys: keys,
                names: names.map(\.name),
                tally: sum,
                expected: Comparison.expected(failing),
                period: period
            )
            if found == nil || sum.share >= (found?.tally.share ?? 0) * 0.9 { found = outlier }
        }
        guard let found else { return nil }
        let lately = tally(of: keys.filter { found.names.contains($0.name) }, since: now - RecentAttempts.periods[0])
        return lately.succeeded >= 10 && lately.share < found.tally.share / 4 ? nil : found
    }

    private func finding(_ outlier: Outlier, version: String, on workers: [String]) -> Finding {
        var finding = finding(
            outlier,
            subject: workers.count == 1 ? "\(workers[0]) (version \(version))" : "Version \(version)",
            key: "version \(version)",
            others: "other versions",
            fix: "Replace that version on \(FindingRules.list(workers))."
        )
        if outlier.names.count > 1 {
            finding.link = workers.count == 1 ? "/workers/\(Format.path(workers[0]))" : FailuresPage.path
        }
        return finding
    }

    private func finding(_ outlier: Outlier, worker: String) -> Finding {
        var finding = finding(
            outlier,
            subject: worker,
            key: worker,
            others: "other workers",
            fix: "Compare its code, settings and network with theirs."
        )
        if outlier.names.count > 1 { finding.link = "/workers/\(Format.path(worker))" }
        return finding
    }

    private func finding(_ outlier: Outlier, subject: String, key: String, others: String, fix: String) -> Finding {
        let tally = outlier.tally
        let names = outlier.names
        let cause = counts.cause(outlier.keys.filter { names.contains($0.name) }, now: now)
        let what = names.count > 2 ? "\(names[0]) and \(names.count - 1) other tasks" : FindingRules.list(names)
        var finding = Finding(
            severity: .warning,
            text: "\(subject) fails \(what)\(cause?.exception.map { " with \($0)" } ?? "").",
            advice: "\(Format.count(tally.bad)) of \(Format.number(tally.total, "attempt")) failed there in the last "
                + "\(Format.duration(outlier.period)), against \(Format.percent(outlier.expected)) on \(others). "
                + fix,
            link: names.first.map(TaskNamePage.link),
            alert: AlertKey(rule: WorkerFailingRule.name, subject: key),
            messages: tally.bad,
            seen: tally.first
        )
        finding.example = cause?.id
        return finding
    }
}

/// How one task name fares in a group, and elsewhere.
private struct Comparison {
    var name: String
    var own: RecentAttempts.Tally
    private var others: Double
    private var othersShare: Double

    /// Nil unless both sides have run it.
    init?(_ name: String, _ own: RecentAttempts.Tally, othersBad: Int, of others: Int) {
        guard own.total > 0, others > 0 else { return nil }
        self.name = name
        self.own = own
        self.others = Double(others)
        othersShare = Double(othersBad) / Double(others)
    }

    /// The share of the group's attempts that would fail elsewhere.
    static func expected(_ all: [Comparison]) -> Double {
        all.reduce(0) { $0 + Double($1.own.total) * $1.othersShare } / Double(all.reduce(0) { $0 + $1.own.total })
    }

    /// Whether the difference is large, and too unlikely to be chance even in a fleet of hundreds of workers.
    static func standsOut(_ all: [Comparison]) -> Bool {
        let own = all.reduce(RecentAttempts.Tally()) { $0 + $1.own }
        guard own.bad >= 5, own.failed >= 3 || own.retried >= 10 else { return false }
        let (share, expected, size) = (own.share, expected(all), Double(own.total))
        guard share - expected >= 0.3 || share - expected >= 0.05 && share >= 2 * expected else { return false }
        // The number of attempts that the weighted share of the others is worth.
        let others = size * size / all.reduce(0) { $0 + pow(Double($1.own.total), 2) / $1.others }
        let common = (share * size + expected * others) / (size + others)
        func divergence(_ p: Double) -> Double {
            (p > 0 ? p * log(p / common) : 0) + (p < 1 ? (1 - p) * log((1 - p) / (1 - common)) : 0)
        }
        // A G-test, at about one in 100,000.
        return 2 * (size * divergence(share) + others * divergence(expected)) >= 19
    }
}
