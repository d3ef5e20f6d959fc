import ChardAlerts
import ChardHistory
import ChardMonitorModel

/// Applies `NameRules` to a few task names at a time, and keeps the results.
struct NameWatch: Sendable {
    /// What the fleet is going through, which decides how soon and how closely a name is judged.
    private struct Circumstances {
        /// When each recent version that is still online was deployed.
        var deploys: [String: Double]
        /// The workers that consume a growing queue.
        var workersBehind: Set<String>
        var now: Double
    }

    private struct Judgement {
        var time: Double
        var usual: NameRules.Usual?
        var findings: [Finding]
    }

    /// The seconds until a name is judged again if something is happening to it.
    private static let shortInterval = 4.0
    /// The seconds until any other name is judged again.
    private static let interval = 60.0
    private static let maxAtOnce = 20
    /// Seconds after a deploy during which its run times are compared with earlier ones.
    private static let deployAge = 6 * 3600.0
    /// Seconds after a deploy during which its names are judged at the short interval.
    private static let freshDeployAge = 600.0
    /// The seconds after its last run for which a name is still judged.
    private static let maxNameAge = 90 * 86_400.0
    /// The last seconds whose run times are compared with earlier ones while a queue grows.
    private static let backlogWindow = 120.0
    private static let maxFindings = 40

    private var judged: [String: Judgement] = [:]
    /// The names that the history has counted.
    private var countedNames: [String] = []
    private var countedNamesReadAt = -Double.infinity

    var findings: [Finding] {
        let all = judged.values.flatMap(\.findings).sorted { $0.text < $1.text }
        return Array(all.prefix(Self.maxFindings))
    }

    var usual: [String: NameRules.Usual] { judged.compactMapValues(\.usual) }

    /// Judges the names that are due.
    mutating func update(
        _ monitor: Monitor,
        counts: RecentAttempts,
        broker: BrokerPicture,
        reports: [String: WorkerReport]
    ) async throws {
        let now = monitor.now
        let workers = monitor.fleet.workers.filter(\.isAlive)
        if now - countedNamesReadAt >= Self.interval {
            countedNames = try await monitor.history.countedNames(since: now - Self.maxNameAge)
            countedNamesReadAt = now
        }

        let circumstances = Circumstances(
            deploys: Self.recentDeploys(in: monitor.fleet, on: workers, now: now),
            workersBehind: Self.workersWithGrowingQueues(in: broker, reports: reports),
            now: now
        )
        let keysByName = Dictionary(grouping: counts.cells.keys, by: \.name)
        let names = Set(countedNames).union(keysByName.keys)
        judged = judged.filter { names.contains($0.key) }

        let schedule = names.map { name in
            let isActive = keysByName[name, default: []].contains {
                Self.isActive($0, in: counts, given: circumstances)
            }
            return (time: dueTime(of: name, isActive: isActive), name: name)
        }
        for (time, name) in schedule.sorted(by: <).prefix(Self.maxAtOnce) where time <= now {
            let isBehind = keysByName[name, default: []].contains { circumstances.workersBehind.contains($0.worker) }
            judged[name] = try await Self.judge(
                name,
                deploys: circumstances.deploys,
                isBehind: isBehind,
                monitor: monitor,
                broker: broker,
                now: now
            )
        }
    }

    /// Whether something is happening to a name on one worker: it fails, has yet to succeed, is behind or is new.
    private static func isActive(
        _ key: RecentAttempts.Key,
        in counts: RecentAttempts,
        given circumstances: Circumstances
    ) -> Bool {
        let tally = counts.total(of: [key], since: 0)
        if tally.bad > 0 || tally.succeeded == 0 { return true }
        if circumstances.workersBehind.contains(key.worker) { return true }
        let deployedAt = circumstances.deploys[key.version ?? ""] ?? 0
        return circumstances.now - deployedAt < freshDeployAge
    }

    /// When a name is to be judged next. One that has never been judged is overdue.
    private func dueTime(of name: String, isActive: Bool) -> Double {
        let last = judged[name] ?? Judgement(time: 0, findings: [])
        let isUrgent = isActive || !last.findings.isEmpty
        return last.time + (isUrgent ? Self.shortInterval : Self.interval)
    }

    private static func recentDeploys(in fleet: Fleet, on workers: [WorkerStatus], now: Double) -> [String: Double] {
        let versions = Set(workers.compactMap(\.appVersion))
        return fleet.deploys.filter { version, time in versions.contains(version) && now - time < deployAge }
    }

    private static func workersWithGrowingQueues(
        in broker: BrokerPicture,
        reports: [String: WorkerReport]
    ) -> Set<String> {
        let growing = Set(broker.queues.filter { $0.backlog?.isGrowing ?? false }.map(\.name))
        let behind = reports.filter { _, report in !growing.isDisjoint(with: report.queueNames ?? []) }
        return Set(behind.keys)
    }

    /// - Parameters:
    ///   - deploys: When each recent version was deployed.
    ///   - isBehind: Whether the name runs on a worker with a growing queue.
    private static func judge(
        _ name: String,
        deploys: [String: Double],
        isBehind: Bool,
        monitor: Monitor,
        broker: BrokerPicture,
        now: Double
    ) async throws -> Judgement {
        let rules = NameRules(name: name, periods: try await monitor.history.periods(ofName: name, now: now), now: now)
        var findings = [
            try await checkFailing(rules, monitor: monitor),
            try await checkMissing(rules, monitor: monitor, broker: broker),
        ]

        // Without a deploy, a slower task matters only if its queue grows.
        var comparisons: [(version: String?, since: Double)] = deploys.map { ($0.key, $0.value) }
        if isBehind { comparisons.append((nil, now - backlogWindow)) }
        for (version, since) in comparisons {
            let runtimes = try await monitor.history.runtimes(ofName: name, version: version, since: since, now: now)
            findings.append(rules.slower(runtimes, version: version, since: since))
        }
        return Judgement(time: now, usual: rules.usual, findings: findings.compactMap(\.self))
    }

    /// Reports a name whose runs keep failing with an exception that it does not expect.
    private static func checkFailing(_ rules: NameRules, monitor: Monitor) async throws -> Finding? {
        guard let streak = rules.streak else { return nil }
        let causes = try await monitor.history.failures(ofName: rules.name, from: streak.since).filter { $0.count > 0 }
        let unexpected = causes.filter { !monitor.catalog.isExpected($0.exception, of: rules.name) }

        // An expected exception counts as a success, and so ends the streak.
        let firstUnexpected = unexpected.map(\.first).min() ?? 0
        let isOver = causes.contains { !unexpected.contains($0) && $0.last > firstUnexpected }
        return isOver ? nil : rules.failing(streak, cause: unexpected.first)
    }

    /// Reports a name that has stopped running, unless something explains that.
    private static func checkMissing(
        _ rules: NameRules,
        monitor: Monitor,
        broker: BrokerPicture
    ) async throws -> Finding? {
        guard rules.missing(hearingSince: 0) != nil else { return nil }

        // The task may have been removed from the app, may run without events, or may wait in a queue.
        let workers = monitor.catalog.workers(of: rules.name).compactMap(monitor.fleet.worker)
        let queues = Set(workers.flatMap { monitor.inspector.queues(of: $0.name) ?? [] })
        let mayRunUnseen = workers.contains { $0.areEventsOn == false }
        let mayBeWaiting = broker.queues.contains { $0.ready > 0 && (queues.contains($0.name) || $0.isPaused) }
        if workers.isEmpty || mayRunUnseen || mayBeWaiting { return nil }

        let gaps = try await monitor.history.gaps(from: 0, to: rules.now)
        return rules.missing(hearingSince: gaps.first?.to ?? 0)
    }
}
