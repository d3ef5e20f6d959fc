import ChardAlerts
import ChardMonitorModel
import Foundation

/// Names the versions, workers and task names whose attempts fail. It reads no clock and does no I/O.
///
/// `FailureOutliers` finds the versions and workers that stand out. Their attempts do not count against their task
/// names, so `FailingNameRules` gets only the others.
struct FailureRules {
    private typealias Key = RecentAttempts.Key
    private typealias Outlier = FailureOutliers.Outlier

    /// The findings about versions and workers, and the attempts that those account for.
    private struct Blame {
        var findings: [Finding] = []
        var explained: Set<Key> = []
    }

    let counts: RecentAttempts
    let workers: [WorkerStatus]
    /// How often each task name usually fails.
    let usual: [String: NameRules.Usual]
    let now: Double

    /// The limit for findings about task names, and separately for those about workers and versions.
    private static let maxFindings = 20
    /// It takes this many attempts on other workers to clear a version.
    private static let minAttemptsElsewhere = 5

    var findings: [Finding] {
        let keys = Array(counts.cells.keys)
        let blame = blameVersionsAndWorkers(among: keys)
        let unexplained = keys.filter { !blame.explained.contains($0) }
        let ofNames = FailingNameRules(counts: counts, usual: usual, now: now).findings(among: unexplained)
        return Self.worst(blame.findings) + Self.worst(ofNames)
    }

    /// A version that stands out takes the blame from the workers that run it, unless it works on other workers.
    private func blameVersionsAndWorkers(among keys: [Key]) -> Blame {
        let online = workers.filter(\.isAlive).map { ($0.name, $0.appVersion) }
        let versionsByWorker = Dictionary(online) { first, _ in first }
        func isOnline(_ worker: String, with version: String?) -> Bool {
            guard let currentVersion = versionsByWorker[worker] else { return false }
            return currentVersion == version
        }

        let outliers = FailureOutliers(counts: counts, now: now)
        var workerOutliers = outliers.workers(among: keys.filter { isOnline($0.worker, with: $0.version) })
        var blame = Blame()

        for (version, outlier) in outliers.versions(among: keys) {
            if worksOnOtherWorkers(outlier, than: workerOutliers) { continue }
            blame.explained.formUnion(outlier.failingKeys)

            let running = Set(outlier.keys.map(\.worker)).filter { isOnline($0, with: version) }.sorted()
            for worker in running { workerOutliers[worker] = nil }
            if !running.isEmpty { blame.findings.append(finding(outlier, version: version, on: running)) }
        }
        for (worker, outlier) in workerOutliers {
            blame.explained.formUnion(outlier.failingKeys)
            blame.findings.append(finding(outlier, worker: worker))
        }
        return blame
    }

    /// Whether a version mostly succeeds outside the workers that stand out. The fault is then with those workers.
    private func worksOnOtherWorkers(_ version: Outlier, than workerOutliers: [String: Outlier]) -> Bool {
        let otherKeys = version.failingKeys.filter { workerOutliers[$0.worker] == nil }
        let others = counts.total(of: otherKeys, since: version.tally.first)
        guard others.total >= Self.minAttemptsElsewhere else { return false }
        return others.share < version.tally.share / 2 && others.bad * 2 < version.tally.bad
    }

    /// The findings with the most failed attempts.
    private static func worst(_ findings: [Finding]) -> [Finding] {
        Array(findings.sorted { ($1.messages, $0.text) < ($0.messages, $1.text) }.prefix(maxFindings))
    }

    // MARK: Wording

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
        let exception = cause?.exception.map { " with \($0)" } ?? ""
        var finding = Finding(
            severity: .warning,
            text: "\(subject) fails \(tasks)\(exception).",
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
