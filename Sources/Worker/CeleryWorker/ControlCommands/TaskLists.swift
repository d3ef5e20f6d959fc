import CeleryProtocol
import OrderedCollections

/// `active`: lists the tasks that are running.
struct ActiveTasks: ControlCommand {
    static let names = ["active", "dump_active"]

    /// Whether to show the arguments as `argsrepr` and `kwargsrepr`.
    var safe: CeleryValue?

    func run(on core: WorkerCore) -> CeleryValue? {
        .array(core.infos.all(core.runs.running.all.map { ($0.message, $0) }, safe: safe?.isTrue == true))
    }
}

/// `reserved`: lists the messages that wait for a slot in this worker, and some that it has parked.
struct ReservedTasks: ControlCommand {
    static let names = ["reserved", "dump_reserved"]

    func run(on core: WorkerCore) -> CeleryValue? {
        let waiting = core.infos.all(core.waitingMessages.reserved.map { ($0, nil) })
        return .array(waiting + core.flow.parked.all.map(\.info))
    }
}

/// `scheduled`: lists the tasks with a future ETA.
struct ScheduledTasks: WaitingControlCommand {
    static let names = ["scheduled", "dump_schedule"]

    /// The priority of kombu's timer for tasks with an ETA (`celery/worker/strategy.py`).
    private static let priority = 6

    /// Whether to list only the tasks that this worker holds or has delayed, for a caller that asks each worker
    /// separately.
    var own: CeleryValue?

    func run(on core: WorkerCore) -> CeleryValue? { reply(adding: nil, on: core) }

    func answer(to request: ControlRequest, on core: WorkerCore) async -> CeleryValue {
        guard own?.isTrue != true, let ticket = request.ticket else { return reply(adding: nil, on: core) }
        return reply(adding: await core.postponement.listing.entries(ticket: ticket), on: core)
    }

    private static func identity(eta: Timestamp, info: CeleryValue) -> CeleryValue {
        [info["id"] ?? .null, .string(eta.iso)]
    }

    /// Merges this worker's tasks with those of the shared listing, if that was read.
    private func reply(adding listed: [DelayedTaskListing.Entry]?, on core: WorkerCore) -> CeleryValue {
        let local = core.scheduledTasks(early: core.waitingMessages.early, withListed: listed == nil)
        // A task that is being moved, or was delayed again, may have two descriptions.
        var seen = Set(local.map { Self.identity(eta: $0.eta, info: $0.info) })
        let others = (listed ?? []).filter { seen.insert(Self.identity(eta: $0.eta, info: $0.info)).inserted }
        let all = local.map { DelayedTaskListing.Entry(eta: $0.eta, info: $0.info) } + others

        let entries = all.sorted { $0.eta < $1.eta }.map { entry -> CeleryValue in
            ["eta": .string(entry.eta.iso), "priority": .int(Self.priority), "request": entry.info]
        }
        return .array(entries)
    }
}

/// `revoked`: lists the IDs of revoked tasks, oldest first.
struct RevokedTasks: ControlCommand {
    static let names = ["revoked", "dump_revoked"]

    func run(on core: WorkerCore) -> CeleryValue? {
        .array(core.control.actions.revokedIDs(core).map { .string($0) })
    }
}

/// `query_task`: reports the state of the tasks with these IDs. Tasks that this worker does not have are left out.
struct QueryTask: ControlCommand {
    static let names = ["query_task"]

    var ids: CeleryValue

    func run(on core: WorkerCore) -> CeleryValue? {
        let wanted = Set(ids.asList.compactMap(AgentID.text))
        guard !wanted.isEmpty else { return [:] }

        var states: CeleryMap = [:]
        for run in core.runs.running.all where wanted.contains(run.message.id) {
            states[run.message.id] = ["active", core.infos.all([(run.message, run)])[0]]
        }
        guard states.count < wanted.count else { return .map(states) }

        let waiting = core.waitingMessages
        func isMissing(_ id: String) -> Bool { wanted.contains(id) && states[id] == nil }
        for message in waiting.reserved where isMissing(message.id) {
            states[message.id] = ["reserved", core.infos.all([(message, nil)])[0]]
        }
        for (id, info) in core.flow.parked.all where isMissing(id) {
            states[id] = ["reserved", info]
        }
        for entry in core.scheduledTasks(early: waiting.early) where isMissing(entry.id) {
            states[entry.id] = ["scheduled", entry.info]
        }
        return .map(states)
    }
}
