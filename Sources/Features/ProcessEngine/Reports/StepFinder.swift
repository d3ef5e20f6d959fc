import CeleryProtocol
import CeleryWorker
import ChardDurableProcesses
import ChardStores
import OrderedCollections

/// One search for the tasks of steps, in the broker, on the workers and in the result backend.
///
/// Unlike beat's `RunFinder`, it searches for many tasks at once, and never rules out a backlog: a wrong verdict would
/// compensate a step that is about to run.
struct StepFinder {
    /// A call that a process waits for.
    struct Step: Sendable {
        /// The ID of the task.
        let id: String
        /// The key of the process.
        let process: String
        let awaited: AwaitedCall
    }

    /// What decides the queues that a task can be in.
    private struct Route: Hashable {
        let task: String
        let queue: String?
    }

    private struct NoReplies: Error, CustomStringConvertible {
        let description = "no worker replied to remote control"
    }

    /// The maximum number of steps in one search, which limits the size of the query to the workers.
    private static let maxSteps = 1000

    private let celery: Celery
    /// The queues that each worker consumes.
    private var workers: [String: Set<String>] = [:]
    private var celeryWorkers: Set<String> = []
    /// What the broker has reported during this search, so that it is asked only once.
    private var statuses: [String: QueueStatus] = [:]
    private var hasDelayedTasks: Bool?

    /// Asks the workers what they are and what they consume.
    init(_ celery: Celery) async throws {
        self.celery = celery
        async let stats = celery.inspect()("stats")
        async let queues = celery.inspect()("active_queues")
        let statsByWorker = try await stats
        let consumed = try await queues
        for (worker, reply) in consumed {
            guard let workerStats = statsByWorker[worker], let list = reply.arrayValue else { continue }
            workers[worker] = Set(list.compactMap { $0["name"]?.stringValue })
            if workerStats["chard"] == nil { celeryWorkers.insert(worker) }
        }
        if workers.isEmpty { throw NoReplies() }
    }

    /// The queues that Celery's workers consume.
    var celeryQueues: Set<String> { Set(celeryWorkers.flatMap { workers[$0] ?? [] }) }

    /// Searches in the order in which a message moves: its queue, a worker, and the queues where workers put it.
    ///
    /// - Returns: The findings by task ID. A step that is left out is `unknown`.
    mutating func search(_ steps: [Step], _ record: MissingSteps) async throws -> [String: MissingSteps.Finding] {
        var unqueued: [Step] = []
        for (route, steps) in Dictionary(grouping: steps, by: Self.route) {
            // The task may have ended, with its report still in the queue of reports.
            if try await !hasBacklog(queues(of: route).union([ProcessMessage.queue])) { unqueued += steps }
        }

        // Steps that were missed before come first, so that they reach a verdict.
        let suspects = unqueued.filter { record.entries[$0.id] != nil }
        let others = unqueued.filter { record.entries[$0.id] == nil }
        let chosen = Array((suspects + others.shuffled()).prefix(Self.maxSteps))
        guard !chosen.isEmpty else { return [:] }

        let (held, repliers) = try await askWorkers(about: Set(chosen.map(\.id)))
        var findings: [String: MissingSteps.Finding] = [:]
        for id in held { findings[id] = .found }
        for (route, steps) in Dictionary(grouping: chosen.filter { !held.contains($0.id) }, by: Self.route) {
            guard try await !mayBeHidden(route, repliers: repliers) else { continue }
            for step in steps { findings[step.id] = try await finding(step, route, record) }
        }
        return findings
    }

    /// What is known about a step that is neither in its queue nor on a worker.
    private mutating func finding(
        _ step: Step,
        _ route: Route,
        _ record: MissingSteps
    ) async throws -> MissingSteps.Finding {
        if try await celery.waitLocation(of: step.id) != nil { return .found }
        let state: TaskState?
        do {
            state = try await celery.results?.meta(of: step.id)?.status
        } catch  where !ErrorKind.isOfServer(error) {
            // The stored state is not JSON, so it may or may not be final.
            return .missing(isCertain: false)
        }
        if state?.isReady == true { return .found }

        let routeQueues = queues(of: route)
        let hasConsumer = workers.values.contains { !$0.isDisjoint(with: routeQueues) }
        // A delayed task that is due may stay in its delay queue until there is a consumer.
        if !hasConsumer, try await hasDelays() { return .unknown }

        // A Celery worker does not report a task while it shuts down, or a workflow that has replaced the task.
        var isCertain = hasConsumer && routeQueues.isDisjoint(with: record.celeryQueues.keys)
        var mayWait = step.awaited.began < record.since ? try await hasDelays() : false
        // A retry may choose another queue, and so may the routes of the worker that sent the task.
        if !mayWait, state == .retry || route.queue == nil { mayWait = try await hasBacklog(allQueues) }
        if state == .retry {
            if !mayWait { mayWait = try await celery.hasCeleryDelays() }
            if mayWait { return .unknown }
            isCertain = isCertain && record.celeryQueues.isEmpty
        }
        return .missing(isCertain: isCertain && !mayWait)
    }

    // MARK: Workers

    /// Returns the tasks that a worker has, and the workers that have replied to all queries.
    private func askWorkers(about ids: Set<String>) async throws -> (held: Set<String>, repliers: Set<String>) {
        let replies = try await celery.inspect()("query_task", arguments: ["ids": .array(ids.map { .string($0) })])
        var held = ids.filter { id in replies.values.contains { $0[id] != nil } }
        var repliers = Set(replies.keys).intersection(workers.keys)
        if repliers.isEmpty { throw NoReplies() }
        guard held.count < ids.count, !celeryWorkers.isEmpty else { return (held, repliers) }

        // Celery's reply to query_task may leave out tasks with an ETA.
        let scheduled = try await celery.inspect(Array(celeryWorkers))("scheduled")
        repliers.subtract(celeryWorkers.subtracting(scheduled.keys))
        for reply in scheduled.values {
            let scheduledIDs = reply.arrayValue?.compactMap { $0["request"]?["id"]?.stringValue } ?? []
            held.formUnion(ids.intersection(scheduledIDs))
        }
        return (held, repliers)
    }

    /// Whether a task may be parked, or be on a worker that has not replied.
    private mutating func mayBeHidden(_ route: Route, repliers: Set<String>) async throws -> Bool {
        for queue in queues(of: route) {
            let replying = repliers.count { workers[$0]?.contains(queue) == true }
            if try await status(of: queue).consumers > replying { return true }
            if await celery.mayHaveSilentHolder(of: queue, besides: repliers) { return true }
            if try await celery.mayHaveParked(route.task, of: queue) { return true }
        }
        return false
    }

    // MARK: Queues

    private static func route(_ step: Step) -> Route {
        switch step.awaited.target {
        case .task(let name, let queue): Route(task: name, queue: queue)
        case .subprocess: Route(task: ProcessBegin.name, queue: ProcessMessage.queue)
        }
    }

    private func queues(of route: Route) -> Set<String> { celery.possibleQueues(of: route.task, chosen: route.queue) }

    private var allQueues: Set<String> {
        let configured = celery.configuration.catalogue.allQueues.filter { $0.broadcast == nil }
        return Set(workers.values.joined()).union(configured.map(\.name))
    }

    private mutating func hasBacklog(_ queues: Set<String>) async throws -> Bool {
        for queue in queues where try await status(of: queue).messages > 0 { return true }
        return false
    }

    private mutating func status(of queue: String) async throws -> QueueStatus {
        if let cached = statuses[queue] { return cached }
        let status = try await celery.occupancy(of: queue) ?? QueueStatus(messages: 0, consumers: 0)
        statuses[queue] = status
        return status
    }

    private mutating func hasDelays() async throws -> Bool {
        if let hasDelayedTasks { return hasDelayedTasks }
        let hasTasks = try await celery.hasDelayedTasks()
        hasDelayedTasks = hasTasks
        return hasTasks
    }
}
