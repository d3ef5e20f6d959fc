import CeleryProtocol
import CeleryWorker
import ChardAlerts
import ChardDeadLetters
import ChardHistory
import ChardMonitorModel
import ChardStores
import ProcessEngine

/// Whether and how a task can be retried.
enum RetryPlan: Sendable {
    /// As a new task. With a warning, the operator must confirm it.
    case copy(TaskRepetition, warning: String?)
    /// Through its durable process.
    case step(process: String, step: String)
    case refused(String)

    static let unfinished = "It has not finished, so a retry could run it twice."
    static let underWay = "A retry of it is already under way."
    static let unreported = "The monitor can only retry tasks for which it has received events."
    static let lost =
        "Its worker is gone. The task may have run, and the broker delivers it again if it was not acknowledged."
}

/// Decides about retries and carries them out. Use one for all tasks of a request.
struct TaskRetries: Sendable {
    /// What a retry did.
    enum Outcome: Sendable {
        case copied(name: String, id: String)
        case step(String, process: String)
    }

    /// Retries of retries that are followed to find one that is still under way.
    private static let maxGenerations = 20

    private let monitor: Monitor
    private var steps: StepRetries

    init(_ monitor: Monitor) {
        self.monitor = monitor
        steps = StepRetries(monitor.processes) { id in
            try await monitor.ask(.processes) { try await monitor.processes?.process(id) }
        }
    }

    mutating func plan(for task: TaskRecord, stored: ResultMeta?, earlier: [Repetition]) async -> RetryPlan {
        let hasEnded = await hasEnded(task.id, task, stored)
        let isLost = !hasEnded && task.state == "STARTED" && task.isOrphaned
        guard hasEnded || isLost else { return .refused(RetryPlan.unfinished) }
        switch await steps.standing(of: task) {
        case .retryable(let process, let step): return .step(process: process, step: step)
        case .awaited: return .refused("Its process is still waiting for it. Use the page of the process.")
        case .refused(let reason): return .refused(reason)
        case nil: break
        }
        if await isUnderWay(earlier.last, of: task) { return .refused(RetryPlan.underWay) }
        do {
            let isMasked = try await monitor.history.hasMaskedArguments(task.id)
            let repetition = try TaskRepetition(task, stored: stored, isMasked: isMasked)
            return .copy(repetition, warning: isLost ? RetryPlan.lost : nil)
        } catch {
            return .refused(ActionRunner.text(error))
        }
    }

    /// - Parameters:
    ///   - queue: Where it must go.
    ///   - choice: Where it goes if its own queue is unknown.
    ///   - acceptsLost: Whether the operator has confirmed the warning about a lost task.
    /// - Throws: `PageError.badRequest` or `.notFound` with the reason why it was skipped.
    mutating func retry(
        _ id: String,
        as identity: Identity,
        queue: String? = nil,
        orElse choice: RetryQueue.Choice? = nil,
        acceptsLost: Bool = false
    ) async throws -> Outcome {
        guard let task = try await monitor.history.task(id) else {
            throw PageError.notFound("Task \(id) is not in the history.")
        }
        let stored = try? await monitor.storedResult(id)
        let earlier = try await monitor.history.repetitions(of: [id])[id] ?? []
        switch await plan(for: task, stored: stored, earlier: earlier) {
        case .refused(let reason): throw PageError.badRequest(reason)
        case .step(let process, let step):
            try await steps.retry(process, by: identity.name)
            return .step(step, process: process)
        case .copy(_, let warning?) where !acceptsLost:
            throw PageError.badRequest("\(warning) To retry it anyway, confirm on its page.")
        case .copy(var repetition, _):
            let name =
                if let queue { queue } else { try await monitor.retryQueue(of: task, stored, waits: true).name(choice) }
            try await monitor.expectQueue(name)
            repetition.queue = name
            return .copied(name: repetition.name, id: try await repetition.send(monitor, as: identity, after: earlier))
        }
    }

    /// - Parameter task: nil if no event has mentioned it yet.
    private func hasEnded(_ id: String, _ task: TaskRecord?, _ stored: ResultMeta?) async -> Bool {
        if let task, task.isEnded, !task.isRunningAgain {
            guard task.state == "REJECTED", task.failed == nil else { return true }
            let last = try? await monitor.history.moments(id).last { $0.type == "task-rejected" && $0.text != nil }
            if last?.time != task.rejected { return true }
        }
        // The monitor may have missed its last event.
        if task?.isEnded != true, stored?.status == .success || stored?.status == .failure { return true }
        // A revoked task never starts, but one that is running continues.
        guard task?.state != "STARTED" else { return false }
        if stored?.status == .revoked { return true }
        return (try? await monitor.ask(.redis) { [monitor] in try await monitor.celery.isRevoked(id) }) == true
    }

    private func isUnderWay(_ repetition: Repetition?, of task: TaskRecord) async -> Bool {
        var (next, parent) = (repetition, task)
        for _ in 0..<Self.maxGenerations {
            guard let repetition = next else { return false }
            // The second click may reach another monitor.
            if Format.now - repetition.time < 1 { return true }
            let id = repetition.newID
            if id == parent.id {
                // Its dead letter was requeued.
                guard parent.ended ?? 0 < repetition.time else { return false }
                return await !hasEnded(id, nil, nil)
            }
            let record = try? await monitor.history.task(id)
            let stored = record?.isEnded == true ? nil : try? await monitor.storedResult(id)
            guard await hasEnded(id, record, stored) || record?.state == "STARTED" && record?.isOrphaned == true else {
                return true
            }
            guard let record else { return false }
            (next, parent) = (try? await monitor.history.repetitions(of: [id])[id]?.last, record)
        }
        return false
    }
}

extension Monitor {
    /// For the buttons of a task's page.
    func retryPlan(for task: TaskRecord, stored: ResultMeta?) async -> RetryPlan {
        var retries = TaskRetries(self)
        let earlier = try? await history.repetitions(of: [task.id])[task.id]
        return await retries.plan(for: task, stored: stored, earlier: earlier ?? [])
    }
}
