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

    /// Seconds until a name is judged again: if something is happening to it, and otherwise.
    private static let (shortInterval, interval) = (4.0, 60.0)
    private static let maxAtOnce = 20
    /// Seconds after a deploy during which its run times are compared with earlier ones.
    private static let deployAge = 6 * 3600.0

    private var judged: [String: Judgement] = [:]
    private var known: (names: [String], time: Double) = ([], -.infinity)

    var findings: [Finding] { Array(judged.values.flatMap(\.findings).sorted { $0.text < $1.text }.prefix(40)) }
    var usual: [String: NameRules.Usual] { judged.compactMapValues(\.usual) }

    mutating func update(
        _ monitor: Monitor,
        _ counts: RecentAttempts,
        _ broker: BrokerPicture,
        _ reports: [String: WorkerReport]
    ) async throws {
        let history = monitor.history
        let now = monitor.now
        let workers = monitor.fleet.workers.filter(\.isAlive)
        if now - known.time >= Self.interval { known = (try await history.countedNames(since: now - 90 * 86_400), now) }
        let versions = Set(workers.compactMap(\.appVersion))
        let deploys = monitor.fleet.deploys.filter { versions.contains($0.key) && now - $0.value < Self.deployAge }
        let growing = Set(broker.queues.filter { $0.backlog?.isGrowing == true }.map(\.name))
        let behind = Set(reports.filter { $0.value.queueNames?.contains(where: growing.contains) == true }.keys)
        let cells = Dictionary(grouping: counts.cells, by: \.key.name)
        let names = Set(known.names).union(cells.keys)
        judged = judged.filter { names.contains($0.key) }
        let due = names.map { name in
            let isActive = cells[name]?.contains { key, cell in
                let tally = cell.steps.tally(since: 0)
                return tally.bad > 0 || tally.succeeded == 0 || behind.contains(key.worker)
                    || now - (deploys[key.version ?? ""] ?? 0) < 600
            }
            let isUrgent = isActive == true || judged[name]?.findings.isEmpty == false
            return (time: (judged[name]?.time ?? 0) + (isUrgent ? Self.shortInterval : Self.interval), name: name)
        }
        for (time, name) in due.sorted(by: <).prefix(Self.maxAtOnce) where time <= now {
            let rules = NameRules(name: name, periods: try await history.periods(ofName: name, now: now), now: now)
            var findings = [try await Self.failing(rules, monitor), try await Self.missing(rules, monitor, broker)]
            // Without a deploy, a slower task matters only if its queue grows.
            let isBehind = cells[name]?.contains { behind.contains($0.key.worker) } == true
            for (version, since) in deploys.map({ (Optional($0.key), $0.value) }) + (isBehind ? [(nil, now - 120)] : [])
            {
                let runtimes = try await history.runtimes(ofName: name, version: version, since: since, now: now)
                findings.append(rules.slower(runtimes, version: version, since: since))
            }
            judged[name] = Judgement(time: now, usual: rules.usual, findings: findings.compactMap(\.self))
        }
    }

    private static func failing(_ rules: NameRules, _ monitor: Monitor) async throws -> Finding? {
        guard let streak = rules.streak else { return nil }
        let causes = try await monitor.history.failures(ofName: rules.name, from: streak.since).filter { $0.count > 0 }
        let unexpected = causes.filter { !monitor.catalog.isExpected($0.exception, of: rules.name) }
        // An expected exception counts as a success.
        let isOver = causes.contains { !unexpected.contains($0) && $0.last > unexpected.map(\.first).min() ?? 0 }
        return isOver ? nil : rules.failing(streak, cause: unexpected.first)
    }

    private static func missing(
        _ rules: NameRules,
        _ monitor: Monitor,
        _ broker: BrokerPicture
    ) async throws -> Finding? {
        guard rules.missing(hearingSince: 0) != nil else { return nil }
        // It may have been removed from the app, run without events, or wait in a queue.
        let workers = monitor.catalog.workers(of: rules.name).compactMap(monitor.fleet.worker)
        let queues = Set(workers.flatMap { monitor.inspector.queues(of: $0.name) ?? [] })
        guard !workers.isEmpty, workers.allSatisfy({ $0.areEventsOn != false }),
            !broker.queues.contains(where: { $0.ready > 0 && (queues.contains($0.name) || $0.isPaused) })
        else { return nil }
        return rules.missing(hearingSince: try await monitor.history.gaps(from: 0, to: rules.now).first?.to ?? 0)
    }
}
