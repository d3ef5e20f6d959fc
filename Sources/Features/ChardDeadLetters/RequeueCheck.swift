import CeleryProtocol
import ChardClient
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
    private static let maxClockSkewSeconds = 2.0
    private static let retried = "It was already retried as a new task."
    private static let succeeded = "It has run again and succeeded."

    /// The history of tasks. It is nil on the command line.
    private let history: (any TaskHistory)?
    private let celery: Celery
    private var steps: StepRetries
    /// The marks that were set since the last call of `record`, and those that they have replaced.
    private var claims: [String: (own: ResendMarks.Mark, replaced: ResendMarks.Mark?)] = [:]

    package init(history: (any TaskHistory)?, processes: ProcessEngine?, celery: Celery) {
        self.history = history
        self.celery = celery
        steps = StepRetries(processes)
    }

    /// Decides what to do with a dead letter. If it is a step that its process is stuck on, this retries the step.
    mutating func judge(_ letter: DeadMessage, _ order: DeadOrder) async throws -> Verdict {
        guard let id = letter.taskID else { return .requeue }
        // The process engine's own messages can be repeated safely.
        if let name = letter.task, name.hasPrefix("chard.process.") { return .requeue }

        if let verdict = await retryIfStep(letter, id: id, order: order) { return verdict }
        let verdict = try await judgeByHistory(letter, id: id)
        guard verdict == .requeue else { return verdict }
        if try await hasStoredSuccess(since: letter, id: id) { return .skip(Self.succeeded) }
        return try await claim(letter, id: id) ? .requeue : .skip(Self.retried)
    }

    /// Retries a step through its durable process, or says why it is skipped.
    ///
    /// - Returns: nil if the task is not a step, or if its process is waiting for it.
    private mutating func retryIfStep(_ letter: DeadMessage, id: String, order: DeadOrder) async -> Verdict? {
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
            if case .requeue(let edit) = order.deed, edit != nil {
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
        let repetitions = try await history.repetitions(of: [id])[id] ?? []
        if repetitions.contains(where: { $0.newID != id }) { return .skip(Self.retried) }

        guard Self.hasStarted(task, after: letter) else { return .requeue }
        if task.state == "SUCCESS" { return .skip(Self.succeeded) }

        // A lost task may still run, or be delivered again.
        let isRunning = task.isRunningAgain || !task.isEnded
        return isRunning ? .skip("It has started again and has not finished.") : .requeue
    }

    /// Whether the task has certainly started after it was dead-lettered. The last event of a dead letter is often
    /// `started`, so only a later run counts.
    private static func hasStarted(_ task: TaskRecord, after letter: DeadMessage) -> Bool {
        // The broker records only the time of the first death.
        let lastDeath = letter.properties?.headers?["x-death"]?.arrayValue?.first
        let deathCount = lastDeath?["count"]?.intValue ?? 1
        guard deathCount == 1, let deathTime = letter.time, let startTime = task.started else { return false }
        return startTime > deathTime + maxClockSkewSeconds
    }

    private func hasStoredSuccess(since letter: DeadMessage, id: String) async throws -> Bool {
        let stored: ResultMeta?
        do {
            stored = try await celery.resultStore?.meta(of: id)
        } catch  where ErrorKind(error) == .final {
            // Only the app can read the result.
            return false
        }
        guard let stored, stored.status == .success, let time = stored.doneAt?.secondsSince1970 else { return false }
        // A worker that was cut off may finish a task while another one reports it as lost.
        let tolerance = letter.properties?.headers?[RunName.header] == nil ? 0 : Self.maxClockSkewSeconds
        return time + tolerance > letter.time ?? .infinity
    }

    /// Marks a task as requeued before it is sent. Returns false if it has been retried as a new task.
    private mutating func claim(_ letter: DeadMessage, id: String) async throws -> Bool {
        guard let marks = celery.resendMarks else { return true }
        let own = ResendMarks.Mark(.requeue, at: WallClock.seconds)
        while true {
            let mark = try await marks.mark(of: id)
            // A lost task can be retried before it is a dead letter, but an ID that is reused may have an old mark.
            if let mark, mark.kind == .retry, TaskID.isUnique(id) || mark.time > letter.time ?? 0 { return false }
            guard try await marks.swap(id, from: mark, to: own) else { continue }
            claims[id] = (own, claims[id].map(\.replaced) ?? mark)
            return true
        }
    }

    /// Marks the tasks that were sent as retried, so that Retry skips them, and removes the marks of the others.
    mutating func record(_ ids: [String], by who: String) async {
        let time = WallClock.seconds
        try? await history?.add(ids.map { ($0, Repetition(newID: $0, who: who, time: time)) })
        for (id, claim) in claims where !ids.contains(id) {
            _ = try? await celery.resendMarks?.swap(id, from: claim.own, to: claim.replaced)
        }
        claims = [:]
    }
}
