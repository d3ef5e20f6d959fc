import CeleryProtocol
import CeleryWorker
import ChardAlerts
import ChardDeadLetters
import ChardHistory
import ChardIO
import ChardMonitorModel
import ChardStores

/// Where a task is that has not run, as far as anybody can tell.
struct Whereabouts: Sendable {
    struct Evidence: Sendable, Hashable {
        /// Who says so: `events`, `result store`, `workers`, `queue processing`, …
        var source: String
        var text: String
    }

    /// One line.
    var verdict: String
    var evidence: [Evidence]
}

/// What was found out about a task; `WhereaboutsRules` judge it.
struct TaskTraces: Sendable {
    /// Seconds since 1970.
    var now: Double
    var record: TaskRecord?
    /// Who knows the task when no event has told of it; nil: one has, or nobody does.
    var origin: String?
    /// It is the body of a chord whose members have not all ended.
    var isBody = false
    /// What the result store has; nil: nothing, or it could not be asked.
    var stored: String?
    var resultProblem: String?
    var isRevoked: Bool?
    /// By worker: `active`, `reserved`, `scheduled`.
    var holders: [String: String] = [:]
    /// Who says `scheduled` has put it off into the broker: Chard's workers hold nothing for long.
    var isPutOff = false
    var workersProblem: String?
    /// Workers that are alive, by their events or their answers.
    var workers = 0
    /// Workers that do not reply, and may have it.
    var silent: [String] = []
    /// Where it waits, if it waits.
    var queueName: String?
    /// How that is known when no event has told it.
    var queueDoubt: String?
    var queue: QueuePicture?
    /// Messages in queues for delays, all tasks' together.
    var delayed: Int?
    /// Messages of its queue that wait for others: for a turn, or for the end of a pause.
    var parked = 0
    /// The pause that applies to it.
    var pause: Pause?
    /// In the dead letters of its queue: why.
    var deadReason: String?
    /// Dead letters that were looked through; nil: they could not be.
    var deadSeen: Int?
    var brokerProblem: String?
}

/// Looks for a task everywhere.
func whereabouts(of id: String, _ monitor: Monitor) async -> Whereabouts {
    WhereaboutsRules.judge(await TaskTraces(of: id, monitor))
}

extension TaskTraces {
    init(of id: String, _ monitor: Monitor) async {
        self.init(now: WallClock.seconds)
        record = try? await monitor.history.task(id)
        let (asked, stored, revoked) = await concurrently(
            {
                await Result.of {
                    try await monitor.ask(.workers) {
                        try await monitor.inspector.query(id, workers: monitor.workersAlive)
                    }
                }
            },
            { await Result.of { try await monitor.storedResult(id) } },
            { try? await monitor.ask(.redis) { try await monitor.celery.isRevoked(id) } }
        )
        var (held, meta): ([String: Inspector.Held], ResultMeta?) = ([:], nil)
        switch asked {
        case .success(let found): held = found
        case .failure(let error): workersProblem = "\(error)"
        }
        switch stored {
        case .success(let found): meta = found
        case .failure(let error): resultProblem = "\(error)"
        }
        holders = held.mapValues(\.state)
        isPutOff = holders.contains { name, state in
            state == "scheduled" && monitor.fleet.worker(name)?.software?.hasPrefix("chard ") == true
        }
        self.stored = meta?.status.rawValue
        isRevoked = revoked ?? nil
        if record == nil, let untold = await InferredTask(id, held: held, meta: meta, monitor, now: now) {
            (record, origin, isBody) = (untold.record, untold.origin, untold.isBody)
        }
        let known = Set(monitor.inspector.known.keys).union(monitor.fleet.workers.filter(\.isAlive).map(\.name))
        let unheard = monitor.silentWorkers.filter { holders[$0] == nil }
        workers = max(known.subtracting(unheard).count, holders.count)
        let broker = monitor.broker.picture
        brokerProblem = broker.problem
        pause = record.flatMap { monitor.phaseRules(now: now).pause(of: $0) }
        let place = record.flatMap(monitor.queue)
        (queueName, queueDoubt) = (place?.name, place?.doubt)
        silent = unheard.filter { worker in
            guard let place, place.doubt == nil else { return true }
            return monitor.inspector.queues(of: worker)?.contains(place.name) ?? true
        }
        if let name = queueName {
            queue = broker.queue(name)
            parked = broker.queues.reduce(0) { $0 &+ (QueueNaming.isWaitingRoom($1.name, of: name) ? $1.ready : 0) }
            let settings = monitor.celery.configuration.catalogue.queue(named: name)
            if let letters = try? await monitor.deadLetters(in: settings.deadLetterQueue, age: 5) {
                deadSeen = letters.letters.count
                deadReason = letters.letters.first { $0.taskID == id }?.reasonText
            }
        }
        delayed = broker.isPartial ? nil : broker.queues.reduce(0) { $0 &+ $1.waitingForTime }
    }
}

extension Monitor {
    /// All workers that are alive; nil when nobody has asked them of late, so that some may not be known.
    fileprivate var workersAlive: Set<String>? {
        let answered = inspector.known(age: 30).filter { $0.value.asked >= inspector.surveyed }.keys
        let heard = fleet.workers.filter(\.isAlive).map(\.name)
        guard Format.now - inspector.surveyed < 60, !(answered.isEmpty && heard.isEmpty) else { return nil }
        return Set(answered).union(heard)
    }
}
