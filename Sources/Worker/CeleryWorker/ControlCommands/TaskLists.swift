import CeleryProtocol
import OrderedCollections

/// `active`: the tasks that run now.
struct ActiveTasks: ControlCommand {
    static let names = ["active", "dump_active"]

    /// Whether to show the arguments as `argsrepr` and `kwargsrepr`.
    var safe: CeleryValue?

    func run(on core: WorkerCore) -> CeleryValue? {
        .array(core.infos.all(core.runs.running.all.map { ($0.message, $0) }, safe: safe?.isTrue == true))
    }
}

/// `reserved`: the messages that are here and wait for a slot, and some that this worker has parked.
struct ReservedTasks: ControlCommand {
    static let names = ["reserved", "dump_reserved"]

    func run(on core: WorkerCore) -> CeleryValue? {
        .array(core.infos.all(core.waitingMessages.reserved.map { ($0, nil) }) + core.flow.parked.all.map(\.info))
    }
}

/// `scheduled`: the tasks with a future ETA.
struct ScheduledTasks: WaitingControlCommand {
    static let names = ["scheduled", "dump_schedule"]

    /// The priority of kombu's timer for tasks with an ETA (`celery/worker/strategy.py`).
    private static let priority = 6

    /// Whether to list only those that this worker holds or has delayed, for a caller that asks each worker separately.
    var own: CeleryValue?

    func run(on core: WorkerCore) -> CeleryValue? { reply(adding: nil, on: core) }

    func answer(to request: ControlRequest, on core: WorkerCore) async -> CeleryValue {
        guard own?.isTrue != true, let ticket = request.ticket else { return reply(adding: nil, on: core) }
        return reply(adding: await core.postponement.listing.entries(ticket: ticket), on: core)
    }

    private static func identity(eta: Timestamp, info: CeleryValue) -> CeleryValue {
        [info["id"] ?? .null, .string(eta.iso)]
    }

    private func reply(adding listed: [DelayedTaskListing.Entry]?, on core: WorkerCore) -> CeleryValue {
        let here = core.scheduledTasks(early: core.waitingMessages.early, withListed: listed == nil)
        // A task that is being moved, or was delayed again, may have two descriptions.
        var seen = Set(here.map { Self.identity(eta: $0.eta, info: $0.info) })
        let others = (listed ?? []).filter { seen.insert(Self.identity(eta: $0.eta, info: $0.info)).inserted }
        let all = here.map { DelayedTaskListing.Entry(eta: $0.eta, info: $0.info) } + others
        return .array(
            all.sorted { $0.eta < $1.eta }.map {
                ["eta": .string($0.eta.iso), "priority": .int(Self.priority), "request": $0.info]
            }
        )
    }
}

/// `revoked`: the ids of revoked tasks, oldest first.
struct RevokedTasks: ControlCommand {
    static let names = ["revoked", "dump_revoked"]

    func run(on core: WorkerCore) -> CeleryValue? {
        .array(core.control.actions.revokedIDs(core).map { .string($0) })
    }
}

/// `query_task`: what this worker has of the given ids; those that it does not know are left out.
struct QueryTask: ControlCommand {
    static let names = ["query_task"]

    var ids: CeleryValue

    func run(on core: WorkerCore) -> CeleryValue? {
        let wanted = Set(ids.asList.compactMap(AgentID.text))
        guard !wanted.isEmpty else { return [:] }
        var found: CeleryMap = [:]
        for run in core.runs.running.all where wanted.contains(run.message.id) {
            found[run.message.id] = ["active", core.infos.all([(run.message, run)])[0]]
        }
        guard found.count < wanted.count else { return .map(found) }
        let waiting = core.waitingMessages
        for message in waiting.reserved where wanted.contains(message.id) && found[message.id] == nil {
            found[message.id] = ["reserved", core.infos.all([(message, nil)])[0]]
        }
        for (id, info) in core.flow.parked.all where wanted.contains(id) && found[id] == nil {
            found[id] = ["reserved", info]
        }
        for entry in core.scheduledTasks(early: waiting.early) where wanted.contains(entry.id) && found[entry.id] == nil
        {
            found[entry.id] = ["scheduled", entry.info]
        }
        return .map(found)
    }
}
