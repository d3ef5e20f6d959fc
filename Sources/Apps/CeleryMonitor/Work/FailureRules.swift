import ChardAlerts
import ChardMonitorModel
import Foundation

/// Names the versions, workers and task names whose attempts fail. It reads no clock and does no I/O.
struct FailureRules {
    private typealias Key = RecentAttempts.Key
    private typealias Tally = RecentAttempts.Tally

    /// A worker or a version on which tasks fail far more often than the same task names do elsewhere.
    private struct Outlier {
        /// All keys of the worker or the version.
        var keys: [Key]
        /// The task names that fail there, the one with the most failures first.
        var names: [String]
        var tally: Tally
        /// The share of failed attempts elsewhere, for the same mix of names.
        var expected: Double
        /// The seconds over which `tally` was counted.
        var period: Double

        /// The keys of the task names that fail.
        var failingKeys: [Key] { keys.filter { names.contains($0.name) } }
    }

    let counts: RecentAttempts
    let workers: [WorkerStatus]
    /// How often each task name usually fails.
    let usual: [String: NameRules.Usual]
    let now: Double

    /// The limit for findings about task names, and separately for those about workers and versions.
    private static let maxFindings = 20

    /// The attempts of a version or worker that stands out do not count against their task names.
    var findings: [Finding] {
        let onlineVersions = Dictionary(workers.filter(\.isAlive).map { ($0.name, $0.appVersion) }) { first, _ in first
        }
        let all = Array(counts.cells.keys)
        let current = all.filter { onlineVersions[$0.worker] == .some($0.version) }
        var workerOutliers = outliers(among: current, by: { $0.worker }, comparesWithPast: false)
        var findings = [Finding]()
        var explained = Set<Key>()

        for (version, outlier) in outliers(among: all, by: { $0.version }, comparesWithPast: true) {
            if worksOnOtherWorkers(outlier, than: workerOutliers) { continue }
            explained.formUnion(outlier.failingKeys)
            let running = Set(outlier.keys.map(\.worker)).filter { onlineVersions[$0] == .some(version) }.sorted()
            for worker in running { workerOutliers[worker] = nil }
            if !running.isEmpty { findings.append(finding(outlier, version: version, on: running)) }
        }
        for (worker, outlier) in workerOutliers {
            explained.formUnion(outlier.failingKeys)
            findings.append(finding(outlier, worker: worker))
        }
        return Self.worst(findings) + Self.worst(failingNames(all.filter { !explained.contains($0) }))
    }

    /// Whether a version mostly succeeds outside the workers that stand out. The fault is then with those workers.
    private func worksOnOtherWorkers(_ version: Outlier, than workerOutliers: [String: Outlier]) -> Bool {
        let otherKeys = version.failingKeys.filter { workerOutliers[$0.worker] == nil }
        let others = tally(of: otherKeys, since: version.tally.first)
        return others.total >= 5 && others.share < version.tally.share / 2 && others.bad * 2 < version.tally.bad
    }

    private static func worst(_ findings: [Finding]) -> [Finding] {
        Array(findings.sorted { ($1.messages, $0.text) < ($0.messages, $1.text) }.prefix(maxFindings))
    }

    private func tally(of keys: [Key], since: Double) -> Tally {
        keys.reduce(Tally()) { sum, key in sum + (counts.cells[key]?.steps.tally(since: since) ?? Tally()) }
    }

    // MARK: Task names

    private func failingNames(_ keys: [Key]) -> [Finding] {
        Dictionary(grouping: keys, by: \.name).compactMap { name, keys in
            guard let (tally, period) = failingPeriod(of: name, keys: keys) else { return nil }
            return finding(name: name, tally, period: period, counts.cause(keys, now: now))
        }
    }

    /// The longest period in which a name is failing, preferring one without any success. Nil if there is none.
    private func failingPeriod(of name: String, keys: [Key]) -> (tally: Tally, period: Double)? {
        // Polling is a storm only for a task that hardly ever retries. Celery's own tasks poll by design.
        let isPollingUnusual = (usual[name]?.retried ?? 1) < 0.1 && !name.hasPrefix("celery.")
        var result: (tally: Tally, period: Double)?
        for period in RecentAttempts.periods {
            var tally = tally(of: keys, since: now - period)
            if isPollingUnusual, tally.polled >= 50 { tally.retried += tally.polled }

            let hasRecovered = tally.succeeded >= 10 && tally.share < 0.05
            if hasRecovered { break }
            guard Self.isFailing(tally, usual[name]) else { continue }
            if result?.tally.succeeded != 0 || tally.succeeded == 0 { result = (tally, period) }
        }
        return result
    }

    private static func isFailing(_ tally: Tally, _ usual: NameRules.Usual?) -> Bool {
        // A task that usually ends with `Ignore` or `replace` reports only its failures.
        if tally.unreported > 9 * tally.bad { return false }
        if tally.failed >= 3, tally.succeeded == 0 { return true }

        let limit = min((usual?.failed ?? 1) + 0.1, usual?.isEstablished == true ? 0.5 : 0.25)
        if tally.failed >= 10, lowerBound(tally.failed, of: tally.failed + tally.succeeded) >= limit { return true }

        if let usual, usual.isEstablished, usual.retried > 0.7 { return false }
        // Tasks that succeed at their second or third attempt are ordinary, and so is a short burst of retries.
        let isSustained = tally.bad >= 10 && tally.last - tally.first >= 20
        return tally.share > 0.8 && (tally.bad >= 50 || isSustained)
    }

    /// The lower end of Wilson's interval, at two standard deviations.
    private static func lowerBound(_ count: Int, of total: Int) -> Double {
        let k = Double(count)
        let n = Double(total)
        return (k + 2 - 2 * (k * (n - k) / n + 1).squareRoot()) / (n + 4)
    }

    private func finding(name: String, _ tally: Tally, period: Double, _ cause: RecentAttempts.Cause?) -> Finding {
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
        let noun = tally.retried > 0 ? "attempt" : "run"
        let failed = tally.succeeded == 0 ? "" : "\(Format.count(tally.bad)) of "

        var finding = Finding(
            severity: .warning,
            text: "Task \(name) \(verb)\(exception).",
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

    /// Groups keys by worker or by version, and returns the groups that stand out.
    ///
    /// - Parameter comparesWithPast: Whether the others also count from before a group began to fail. A complete
    ///   rollout leaves nothing else to compare with.
    private func outliers(among keys: [Key], by group: (Key) -> String?, comparesWithPast: Bool) -> [String: Outlier] {
        let groups = Dictionary(grouping: keys, by: group)
        guard groups.count > 1 else { return [:] }
        let everywhere = counts.byName(keys)
        var outliers: [String: Outlier] = [:]
        for case (let subject?, let keys) in groups where !subject.isEmpty {
            guard tally(of: keys, since: -.infinity).bad >= 5 else { continue }
            outliers[subject] =
                outlier(keys, everywhere, othersSince: nil)
                ?? (comparesWithPast ? outlier(keys, everywhere, othersSince: -.infinity) : nil)
        }
        return outliers
    }

    /// Compares one group with all others. Returns nil if it does not stand out, or has recovered.
    ///
    /// - Parameters:
    ///   - everywhere: The counts of all groups, including this one, by task name.
    ///   - othersSince: From when the other groups count, or nil for the time of this group's first failure.
    private func outlier(
        _ keys: [Key],
        _ everywhere: [String: RecentAttempts.Steps],
        othersSince: Double?
    ) -> Outlier? {
        let own = counts.byName(keys)
        var best: Outlier?
        for period in RecentAttempts.periods {
            let since = max(now - period, tally(of: keys, since: now - period).first)
            let comparisons = Self.compare(own, since: since, with: everywhere, since: othersSince ?? since)

            // A bad deploy may break one name among many that work, or each of many names a few times.
            let single = comparisons.filter { FailureComparison.standsOut([$0]) }
            let failing = single.isEmpty && FailureComparison.standsOut(comparisons) ? comparisons : single
            guard !failing.isEmpty else { continue }

            // A longer period is preferred unless it dilutes the share of failures.
            let sum = failing.reduce(Tally()) { $0 + $1.own }
            guard sum.share >= (best?.tally.share ?? 0) * 0.9 else { continue }
            let worstFirst = failing.filter { $0.own.bad > 0 }.sorted { ($1.own.bad, $0.name) < ($0.own.bad, $1.name) }
            best = Outlier(
                keys: keys,
                names: worstFirst.map(\.name),
                tally: sum,
                expected: FailureComparison.expected(failing),
                period: period
            )
        }
        guard let best else { return nil }

        let lately = tally(of: best.failingKeys, since: now - RecentAttempts.periods[0])
        let hasRecovered = lately.succeeded >= 10 && lately.share < best.tally.share / 4
        return hasRecovered ? nil : best
    }

    /// Compares each task name that has run both in a group and outside it.
    private static func compare(
        _ group: [String: RecentAttempts.Steps],
        since: Double,
        with everywhere: [String: RecentAttempts.Steps],
        since othersSince: Double
    ) -> [FailureComparison] {
        group.compactMap { name, steps in
            guard let all = everywhere[name]?.tally(since: othersSince) else { return nil }
            let own = steps.tally(since: othersSince)
            return FailureComparison(
                name,
                steps.tally(since: since),
                othersBad: all.bad - own.bad,
                of: all.total - own.total
            )
        }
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
        let cause = counts.cause(outlier.failingKeys, now: now)
        let tasks = names.count > 2 ? "\(names[0]) and \(names.count - 1) other tasks" : FindingRules.list(names)
        var finding = Finding(
            severity: .warning,
            text: "\(subject) fails \(tasks)\(cause?.exception.map { " with \($0)" } ?? "").",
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
