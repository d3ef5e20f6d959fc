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

        /// The key of the subprocess that the step waits for, or nil if it waits for a task.
        var subprocess: String? {
            guard case .subprocess(let call) = awaited.target else { return nil }
            return ProcessID.of(call: call, by: process)
        }
    }

    /// What decides the queues that a task can be in.
    private struct Route: Hashable {
        let task: String
        let queue: String?
    }

    /// The maximum number of steps in one search, which limits the size of the query to the workers.
    private static let maxSteps = 1000

    private let celery: Celery
    let workers: WorkerSurvey
    private var broker: BrokerSurvey

    /// Begins a search by asking the workers what they consume.
    init(_ celery: Celery) async throws {
        self.celery = celery
        workers = try await WorkerSurvey(celery)
        broker = BrokerSurvey(celery)
    }

    /// Searches in the order in which a message moves: its queue, a worker, and the queues where workers put it.
    ///
    /// - Parameter record: What earlier searches have found.
    /// - Returns: The findings by task ID. A step that is left out is `unknown`.
    mutating func search(_ steps: [Step], record: MissingSteps) async throws -> [String: MissingSteps.Finding] {
        let candidates = Self.select(from: try await withoutBacklog(steps), record: record)
        guard !candidates.isEmpty else { return [:] }

        let query = try await workers.query(tasks: Set(candidates.map(\.id)))
        var findings: [String: MissingSteps.Finding] = [:]
        for id in query.heldTasks { findings[id] = .found }

        let unheld = candidates.filter { !query.heldTasks.contains($0.id) }
        for (route, steps) in Dictionary(grouping: unheld, by: Self.route) {
            guard try await !mayBeHidden(route, repliers: query.repliers) else { continue }
            for step in steps { findings[step.id] = try await finding(for: step, on: route, record: record) }
        }
        return findings
    }

    /// The steps that cannot be waiting in a queue, because their queues are empty.
    private mutating func withoutBacklog(_ steps: [Step]) async throws -> [Step] {
        var unqueued: [Step] = []
        for (route, steps) in Dictionary(grouping: steps, by: Self.route) {
            // The task may have ended, with its report still in the queue of reports.
            let queues = queues(of: route).union([ProcessMessage.queue])
            if try await !broker.hasBacklog(in: queues) { unqueued += steps }
        }
        return unqueued
    }

    /// At most `maxSteps` of the steps. Those that were missed before come first, so that they reach a verdict.
    private static func select(from steps: [Step], record: MissingSteps) -> [Step] {
        let suspects = steps.filter { record.entries[$0.id] != nil }
        let others = steps.filter { record.entries[$0.id] == nil }
        return Array((suspects + others.shuffled()).prefix(maxSteps))
    }

    /// Whether a task may be parked, or be on a worker that has not replied.
    private mutating func mayBeHidden(_ route: Route, repliers: Set<String>) async throws -> Bool {
        for queue in queues(of: route) {
            let replyingCount = workers.consumerCount(of: queue, among: repliers)
            if try await broker.status(of: queue).consumers > replyingCount { return true }
            if await celery.mayHaveSilentHolder(of: queue, besides: repliers) { return true }
            if try await celery.mayHaveParked(route.task, of: queue) { return true }
        }
        return false
    }

    // MARK: Steps that are neither in their queue nor on a worker

    /// What the result backend says about a task.
    private enum StoredState {
        case ended
        case retrying
        /// The task has no stored state, or one that is neither final nor a retry.
        case unfinished
        /// The stored state is not JSON, so it may or may not be final.
        case unreadable
    }

    private mutating func finding(
        for step: Step,
        on route: Route,
        record: MissingSteps
    ) async throws -> MissingSteps.Finding {
        if try await celery.waitLocation(of: step.id) != nil { return .found }

        switch try await storedState(of: step) {
        case .ended: return .found
        case .unreadable: return .missing(isCertain: false)
        case .retrying: return try await finding(forRetrying: step, on: route, record: record)
        case .unfinished: return try await finding(forUnfinished: step, on: route, record: record)
        }
    }

    private func storedState(of step: Step) async throws -> StoredState {
        do {
            guard let status = try await celery.results?.meta(of: step.id)?.status else { return .unfinished }
            if status.isReady { return .ended }
            return status == .retry ? .retrying : .unfinished
        } catch let error where !ErrorKind.isOfServer(error) {
            return .unreadable
        }
    }

    private mutating func finding(
        forUnfinished step: Step,
        on route: Route,
        record: MissingSteps
    ) async throws -> MissingSteps.Finding {
        let queues = queues(of: route)
        let hasConsumer = workers.hasConsumer(ofAny: queues)
        // A delayed task that is due may stay in its delay queue until there is a consumer.
        if !hasConsumer, try await broker.hasDelayedTasks() { return .unknown }

        if try await mayBeDelayed(step, since: record.since) { return .missing(isCertain: false) }
        // The routes of the worker that sent the task may have chosen any queue.
        if route.queue == nil, try await broker.hasBacklog(in: allQueues) { return .missing(isCertain: false) }

        // A Celery worker does not report a task while it shuts down, or a workflow that has replaced the task.
        return .missing(isCertain: hasConsumer && queues.isDisjoint(with: record.celeryQueues.keys))
    }

    /// A retry may have chosen any queue, so every backlog and every Celery worker can hide the task.
    private mutating func finding(
        forRetrying step: Step,
        on route: Route,
        record: MissingSteps
    ) async throws -> MissingSteps.Finding {
        let hasConsumer = workers.hasConsumer(ofAny: queues(of: route))
        if !hasConsumer, try await broker.hasDelayedTasks() { return .unknown }
        if try await mayBeDelayed(step, since: record.since) { return .unknown }
        if try await broker.hasBacklog(in: allQueues) { return .unknown }
        if try await celery.hasCeleryDelays() { return .unknown }
        return .missing(isCertain: hasConsumer && record.celeryQueues.isEmpty)
    }

    /// Whether a step that began before the searches did may be among the broker's delayed tasks. Such a step may
    /// have no wait location.
    private mutating func mayBeDelayed(_ step: Step, since firstSearch: Int) async throws -> Bool {
        guard step.awaited.began < firstSearch else { return false }
        return try await broker.hasDelayedTasks()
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
        return workers.consumedQueues.union(configured.map(\.name))
    }
}
