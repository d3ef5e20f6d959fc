import CeleryWorker
import ChardPython
import Synchronization

/// Joins the gateway's records of tasks with their states in each environment.
final class TaskService: GatewayPart {
    /// The delay between two attempts to repair the ledger after an outage of Redis.
    private static let repairInterval = Duration.milliseconds(250)

    let ledger: TaskLedger
    let expiry: ExpiryWatch
    private let backends: [TaskBackend]
    private let timeout: Duration
    /// The number of confirmed tasks of each client, for the metrics.
    private let sentByClient = Mutex<[String: Int]>([:])

    init(_ context: GatewayContext, environments: [GatewayEnvironment]) throws {
        let backends = try environments.enumerated().map { index, environment in
            try TaskBackend(environment, isOwn: index == 0, context: context)
        }

        let settings = context.settings
        if settings.isRetentionSet { try Self.check(retention: settings.retention, against: backends) }

        self.backends = backends
        timeout = settings.timeout
        ledger = TaskLedger(context, retention: settings.retention)
        expiry = ExpiryWatch(context: context) { backends.compactMap(\.resultLifetime).min() }
    }

    /// Throws if results expire before the records of their tasks.
    private static func check(retention: Duration, against backends: [TaskBackend]) throws {
        guard let shortest = backends.compactMap(\.resultLifetime).min(), shortest < retention else { return }
        throw GatewayError(
            "cannot start the gateway: gateway.retention is longer than the \(shortest.components.seconds) s for which "
                + "results are kept; shorten it or raise result_backend.expires"
        )
    }

    /// Imports the app, if the gateway has one.
    func start() async throws {
        for backend in backends { try await backend.start() }
    }

    /// Why the results of some tasks never arrive, with the fix.
    var warning: String? { backends.lazy.compactMap(\.warning).first }

    /// The parameters of the app's task that may take a tenant. Every environment has the same app.
    func tenantParameters(of task: String) -> [String] {
        backends.first?.app?.description?.tenantParameters[task] ?? []
    }

    /// An empty name stands for the gateway's own environment.
    func backend(named name: String) throws(Problem) -> TaskBackend {
        if let backend = backends.first(where: { $0.name == name }) { return backend }
        if name.isEmpty, let own = backends.first { return own }
        throw Problem(.notFound, "the gateway no longer serves the task's environment, \(name)")
    }

    func backend(of record: TaskRecord) throws(Problem) -> TaskBackend { try backend(named: record.environment) }

    /// Whether the environment's broker accepted messages when it was last used.
    func isAvailable(_ environment: String) -> Bool { (try? backend(named: environment))?.outage == nil }

    /// The client's tasks with these IDs and their current states, with nil for each ID that it does not have.
    func views(of ids: [String], client: String) async throws -> [TaskView?] {
        let records = try await ledger.records(of: ids, client: client)
        let existing = try await views(of: records.compactMap { $0 })
        let byID = Dictionary(existing.map { ($0.record.id, $0) }) { first, _ in first }
        return ids.map { byID[$0] }
    }

    /// The tasks with their current states. It leaves out forgotten tasks, and those of environments that are no longer
    /// configured.
    func views(of records: [TaskRecord]) async throws -> [TaskView] {
        var views = records.filter { (try? backend(of: $0)) != nil }.map { TaskView(record: $0) }
        for (environment, indices) in Dictionary(grouping: views.indices, by: { views[$0].record.environment }) {
            let backend = try backend(named: environment)
            let states = try await backend.states.current(indices.map { views[$0].record })
            for (index, meta) in zip(indices, states) {
                let record = views[index].record
                views[index] = meta.map { TaskView(record: record, meta: $0) } ?? notePending(record)
            }
        }
        return try await settle(views).filter { !$0.isForgotten }
    }

    /// Returns the view of a task that has no stored state yet. It also starts a survey of the workers if one is due,
    /// because they may store the state where the gateway cannot see it.
    func notePending(_ record: TaskRecord) -> TaskView {
        let backend = try? backend(of: record)
        backend?.survey?.refresh()
        return TaskView(record: record, isHidden: backend?.hidesResult(of: record.task) ?? false)
    }

    /// Stores the final states among the views. It must be called before a client sees them.
    func settle(_ views: [TaskView]) async throws -> [TaskView] {
        for view in views where view.meta?.status == .success {
            try? backend(of: view.record).survey?.noteResult(of: view.record.task)
        }
        return try await ledger.settle(views)
    }

    func cancel(_ view: TaskView) async throws {
        let remaining = try await ledger.remainingLifetime(of: view.record.id, client: view.record.client)
        try await TaskCanceller(backend: backend(of: view.record), timeout: timeout).cancel(view, remaining: remaining)
    }

    func countSent(_ count: Int, by client: String) { sentByClient.withLock { $0[client, default: 0] += count } }

    func run(in gateway: Gateway) async {
        // These tasks are not awaited: a probe of a hanging broker cannot be interrupted, and must not delay the exit.
        var watches = backends.map { backend in Task { await backend.run() } }
        watches.append(Task { await expiry.run(in: gateway) })

        while !Task.isCancelled {
            await ledger.repairs.attempt()
            try? await Task.sleep(for: Self.repairInterval)
        }
        for watch in watches { watch.cancel() }
    }

    func checks() -> [ProcessHealth.Check] { backends.flatMap(\.health.checks) }

    func metrics() -> [HealthMetric] {
        let samples = sentByClient.withLock { $0 }.map { (labels: [("client", $0.key)], value: Double($0.value)) }
        return [
            HealthMetric("chard_gateway_tasks_total", isCounter: true, "Tasks that the broker has confirmed", samples)
        ]
    }

    func close() {
        for backend in backends { backend.close() }
    }
}
