import ChardIO
import ChardMonitorModel
import ProcessEngine

/// A source of the earlier runs and retries of tasks, which the monitor's history implements.
package protocol TaskHistory: Sendable {
    func task(_ id: String) async throws -> TaskRecord?
    func repetitions(of ids: [String]) async throws -> [String: [Repetition]]
    func add(_ repetitions: [(id: String, repetition: Repetition)]) async throws
}

/// Keeps a requeue from running a task a second time.
package struct RequeueCheck: Sendable {
    enum Verdict: Sendable, Hashable {
        case requeue
        /// The task's durable process has retried the step, so the dead letter is deleted.
        case retriedAsStep
        /// The dead letter stays in its queue, for the given reason.
        case skip(String)
    }

    /// Seconds by which the clocks of the broker and the workers may differ.
    private static let maxClockSkew = 2.0

    /// The history of tasks. It is nil on the command line.
    private let history: (any TaskHistory)?
    private var steps: StepRetries

    package init(history: (any TaskHistory)?, processes: ProcessEngine?) {
        self.history = history
        steps = StepRetries(processes)
    }

    /// Decides what to do with a dead letter. If it is a step that its process is stuck on, this retries the step.
    mutating func judge(_ letter: DeadMessage, _ order: DeadOrder) async throws -> Verdict {
        // The process engine's own messages can be repeated safely.
        guard let id = letter.taskID, letter.task?.hasPrefix("chard.process.") != true else { return .requeue }
        if let verdict = await judgeAsStep(letter, id: id, order: order) { return verdict }
        return try await judgeByHistory(letter, id: id)
    }

    /// Returns nil if the task is not a step of a durable process, or if its process is waiting for it.
    private mutating func judgeAsStep(_ letter: DeadMessage, id: String, order: DeadOrder) async -> Verdict? {
        let headers = DeadHeaders(letter.properties?.headers ?? [:])
        var task = TaskRecord(id: id, timestamp: 0)
        task.rootID = headers.text("root_id")
        task.parentID = headers.text("parent_id")

        switch await steps.standing(of: task) {
        case .awaited, nil:
            return nil
        case .refused(let reason):
            return .skip(reason)
        case .retryable(let process, _):
            if case .requeue(_?) = order.deed {
                return .skip("It is a step of a durable process. Correct the input on the page of the process.")
            }
            do {
                try await steps.retry(process, by: order.who)
                return .retriedAsStep
            } catch {
                return .skip(error.text)
            }
        }
    }

    /// Skips a task that has been retried or has run since it was dead-lettered.
    private func judgeByHistory(_ letter: DeadMessage, id: String) async throws -> Verdict {
        guard let history, let task = try await history.task(id) else { return .requeue }
        if try await history.repetitions(of: [id])[id]?.contains(where: { $0.newID != id }) == true {
            return .skip("It was already retried as a new task.")
        }

        // The last event of a dead letter is often `started`, so only a later run counts. The broker records only
        // the time of the first death.
        let deaths = letter.properties?.headers?["x-death"]?.arrayValue?.first?["count"]?.intValue ?? 1
        guard deaths == 1, let time = letter.time, (task.started ?? 0) > time + Self.maxClockSkew else {
            return .requeue
        }
        if task.state == "SUCCESS" { return .skip("It has run again and succeeded.") }

        // A lost task may still run, or be delivered again.
        let isRunning = task.isRunningAgain || !task.isEnded
        return isRunning ? .skip("It has started again and has not finished.") : .requeue
    }

    /// Marks the tasks as retried, so that Retry skips them.
    func record(_ ids: [String], by who: String) async {
        let time = WallClock.seconds
        try? await history?.add(ids.map { ($0, Repetition(newID: $0, who: who, time: time)) })
    }
}
