import CeleryWorker
import Synchronization

/// Joins the gateway's records of tasks with their states in each environment.
final class TaskService: GatewayPart {
    let ledger: TaskLedger
    private let backends: [TaskBackend]
    private let sent = Mutex<[String: Int]>([:])

    init(_ site: GatewaySite, environments: [GatewayEnvironment]) throws {
        backends = try environments.enumerated().map { try TaskBackend($1, isOwn: $0 == 0, site: site) }
        ledger = TaskLedger(site, retention: try Self.retention(site.settings, backends.compactMap(\.resultLifetime)))
    }

    /// A task whose result has expired would look as if it had never run, so its record must expire first.
    static func retention(_ settings: GatewaySettings, _ resultLifetimes: [Duration]) throws(GatewayError) -> Duration {
        guard let shortest = resultLifetimes.min(), shortest < settings.retention else { return settings.retention }
        guard !settings.isRetentionSet else {
            throw GatewayError(
                "cannot start the gateway: gateway.retention is longer than the \(shortest.components.seconds) s for which "
                    + "results are kept; shorten it or raise result_backend.expires"
            )
        }
        return shortest
    }

    func backend(named name: String) throws(Problem) -> TaskBackend {
        guard let backend = backends.first(where: { $0.name == name }) ?? (name.isEmpty ? backends.first : nil) else {
            throw Problem(.notFound, "the gateway no longer serves the task's environment, \(name)")
        }
        return backend
    }

    func backend(of record: TaskRecord) throws(Problem) -> TaskBackend { try backend(named: record.environment) }

    /// Whether the environment's broker accepted messages when it was last used.
    func isAvailable(_ environment: String) -> Bool { (try? backend(named: environment))?.outage == nil }

    /// - Returns: Nil for an ID that is not one of the client's tasks.
    func views(of ids: [String], client: String, in gateway: Gateway) async throws -> [TaskView?] {
        let records = try await ledger.records(of: ids, client: client)
        let found = try await views(of: records.compactMap { $0 })
        let byID = Dictionary(found.map { ($0.record.id, $0) }) { first, _ in first }
        return ids.map { byID[$0] }
    }

    /// Leaves out the tasks of environments that are no longer configured.
    func views(of records: [TaskRecord]) async throws -> [TaskView] {
        var views = records.filter { (try? backend(of: $0)) != nil }.map { TaskView(record: $0) }
        for (name, places) in Dictionary(grouping: views.indices, by: { views[$0].record.environment }) {
            let states = try await backend(named: name).states(of: places.map { views[$0].record.id })
            for (place, meta) in zip(places, states) {
                views[place] = TaskView(record: views[place].record, meta: meta)
            }
        }
        return try await ledger.settled(views)
    }

    /// Also works while no worker is running.
    func cancel(_ record: TaskRecord, of client: String) async throws {
        let isGuarded = SendAttempt.guards(record.id)
        let lifetime = isGuarded ? try await ledger.remainingLifetime(of: record.id, client: client) : nil
        try await backend(of: record).revoke(record.id, attemptsFor: lifetime)
    }

    func countSent(_ count: Int, by client: String) { sent.withLock { $0[client, default: 0] += count } }

    func run(in gateway: Gateway) async {
        // They are not awaited: a probe of a hanging broker cannot be interrupted, and must not delay the exit.
        let watches = backends.map { backend in Task { await backend.watch() } }
        while !Task.isCancelled {
            await ledger.repairs.attempt()
            try? await Task.sleep(for: .milliseconds(250))
        }
        for watch in watches { watch.cancel() }
    }

    func checks() -> [ProcessHealth.Check] { backends.flatMap(\.checks) }

    func metrics() -> [HealthMetric] {
        let samples = sent.withLock { $0 }.map { (labels: [("client", $0.key)], value: Double($0.value)) }
        return [
            HealthMetric("chard_gateway_tasks_total", isCounter: true, "Tasks that the broker has confirmed", samples)
        ]
    }

    func close() { for backend in backends { backend.close() } }
}
