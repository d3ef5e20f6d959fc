import ChardAlerts
import ChardHistory
import ChardMonitorModel

/// Applies `NameRules` to a few task names at a time, and keeps the results.
struct NameWatch: Sendable {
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

    private var judged: [String: Judgement] = [:]
    /// The names that the history has counted.
    private var countedNames: [String] = []
    private var countedNamesReadAt = -Double.infinity

    var findings: [Finding] { Array(judged.values.flatMap(\.findings).sorted { $0.text < $1.text }.prefix(40)) }
    var usual: [String: NameRules.Usual] { judged.compactMapValues(\.usual) }

    /// Judges the names that are due.
    mutating func update(
        _ monitor: Monitor,
        _ counts: RecentAttempts,
        _ broker: BrokerPicture,
        _ reports: [String: WorkerReport]
    ) async throws {
        let now = monitor.now
        let workers = monitor.fleet.workers.filter(\.isAlive)
        if now - countedNamesReadAt >= Self.interval {
            countedNames = try await monitor.history.countedNames(since: now - 90 * 86_400)
            countedNamesReadAt = now
        }

        let versions = Set(workers.compactMap(\.appVersion))
        let deploys = monitor.fleet.deploys.filter { version, time in
            versions.contains(version) && now - time < Self.deployAge
        }
        let workersBehind = Self.workersWithGrowingQueues(broker, reports)
        let cells = Dictionary(grouping: counts.cells, by: \.key.name)
        let names = Set(countedNames).union(cells.keys)
        judged = judged.filter { names.contains($0.key) }

        let due = names.map { name in
            let isActive = cells[name]?.contains { key, cell in
                let tally = cell.steps.tally(since: 0)
                let isJustDeployed = now - (deploys[key.version ?? ""] ?? 0) < 600
                return tally.bad > 0 || tally.succeeded == 0 || workersBehind.contains(key.worker) || isJustDeployed
            }
            return (time: dueTime(of: name, isActive: isActive == true), name: name)
        }
        for (time, name) in due.sorted(by: <).prefix(Self.maxAtOnce) where time <= now {
            let isBehind = cells[name]?.contains { workersBehind.contains($0.key.worker) } == true
            judged[name] = try await Self.judge(name, deploys: deploys, isBehind: isBehind, monitor, broker, now: now)
        }
    }

    private func dueTime(of name: String, isActive: Bool) -> Double {
        let isUrgent = isActive || judged[name]?.findings.isEmpty == false
        return (judged[name]?.time ?? 0) + (isUrgent ? Self.shortInterval : Self.interval)
    }

    private static func workersWithGrowingQueues(
        _ broker: BrokerPicture,
        _ reports: [String: WorkerReport]
    ) -> Set<String> {
        let growing = Set(broker.queues.filter { $0.backlog?.isGrowing == true }.map(\.name))
        return Set(reports.filter { _, report in report.queueNames?.contains(where: growing.contains) == true }.keys)
    }

    /// - Parameters:
    ///   - deploys: When each recent version was deployed.
    ///   - isBehind: Whether the name runs on a worker with a growing queue.
    private static func judge(
        _ name: String,
        deploys: [String: Double],
        isBehind: Bool,
        _ monitor: Monitor,
        _ broker: BrokerPicture,
        now: Double
    ) async throws -> Judgement {
        let rules = NameRules(name: name, periods: try await monitor.history.periods(ofName: name, now: now), now: now)
        var findings = [try await failing(rules, monitor), try await missing(rules, monitor, broker)]

        // Without a deploy, a slower task matters only if its queue grows.
        var comparisons: [(version: String?, since: Double)] = deploys.map { ($0.key, $0.value) }
        if isBehind { comparisons.append((nil, now - 120)) }
        for (version, since) in comparisons {
            let runtimes = try await monitor.history.runtimes(ofName: name, version: version, since: since, now: now)
            findings.append(rules.slower(runtimes, version: version, since: since))
        }
        return Judgement(time: now, usual: rules.usual, findings: findings.compactMap(\.self))
    }

    private static func failing(_ rules: NameRules, _ monitor: Monitor) async throws -> Finding? {
        guard let streak = rules.streak else { return nil }
        let causes = try await monitor.history.failures(ofName: rules.name, from: streak.since).filter { $0.count > 0 }
        let unexpected = causes.filter { !monitor.catalog.isExpected($0.exception, of: rules.name) }

        // An expected exception counts as a success, and so ends the streak.
        let firstUnexpected = unexpected.map(\.first).min() ?? 0
        let isOver = causes.contains { !unexpected.contains($0) && $0.last > firstUnexpected }
        return isOver ? nil : rules.failing(streak, cause: unexpected.first)
    }

    private static func missing(
        _ rules: NameRules,
        _ monitor: Monitor,
        _ broker: BrokerPicture
    ) async throws -> Finding? {
        guard rules.missing(hearingSince: 0) != nil else { return nil }

        // The task may have been removed from the app, may run without events, or may wait in a queue.
        let workers = monitor.catalog.workers(of: rules.name).compactMap(monitor.fleet.worker)
        let queues = Set(workers.flatMap { monitor.inspector.queues(of: $0.name) ?? [] })
        guard !workers.isEmpty, workers.allSatisfy({ $0.areEventsOn != false }),
            !broker.queues.contains(where: { $0.ready > 0 && (queues.contains($0.name) || $0.isPaused) })
        else { return nil }
        return rules.missing(hearingSince: try await monitor.history.gaps(from: 0, to: rules.now).first?.to ?? 0)
    }
}
