import ChardMonitorModel

/// One attempt of a task, from its events.
package struct TaskAttempt: Sendable {
    /// When the task was sent, or when the previous attempt ended.
    package var queued: Double
    package var started: Double?
    package var ended: Double?
    /// How the attempt ended, or nil if it has not.
    package var outcome: Outcome?
    package var worker: String?
    /// The text of the final event, for example the exception that caused a retry.
    package var text: String?
    /// Whether `queued` is only the time at which a worker received the task, so that the time in the broker is
    /// missing.
    package var omitsBroker = false

    package enum Outcome: String, Sendable {
        case succeeded, failed, retried, revoked, rejected
        /// It was started again, or its worker is gone, without a final event.
        case lost
    }

    /// Reconstructs a task's attempts from its events, the oldest first.
    ///
    /// - Parameter moments: The task's events, in any order.
    package static func all(_ task: TaskRecord, _ moments: [TaskMoment]) -> [TaskAttempt] {
        let isComplete = omitted(task, moments) == 0
        var builder = Builder()
        for moment in inOrder(moments, isComplete: isComplete) { builder.add(moment) }
        let attempts = builder.finish(task, isComplete: isComplete)

        let sent = moments.filter { $0.type == "task-sent" }.map(\.time).min()
        return attempts.withBrokerTime(of: task, sent: sent)
    }

    /// The number of earlier attempts that the history does not have.
    package static func omitted(_ task: TaskRecord, _ moments: [TaskMoment]) -> Int {
        max(0, min(max(task.retries, 0), 1 << 40) - moments.count { $0.type == "task-retried" })
    }

    /// Sorts events by time.
    ///
    /// A worker reports a retry after it has sent it, so the next attempt can start first. Such a report is moved
    /// before that start, unless a report is missing and the two cannot be paired.
    private static func inOrder(_ moments: [TaskMoment], isComplete: Bool) -> [TaskMoment] {
        func precedes(_ one: TaskMoment, _ other: TaskMoment) -> Bool {
            (one.time, order(one)) < (other.time, order(other))
        }
        var moments = moments.sorted(by: precedes)
        let starts = moments.filter { $0.type == "task-started" }
        let retries = moments.indices.filter { moments[$0].type == "task-retried" }
        guard isComplete, starts.count == retries.count + 1 else { return moments }
        for (retry, next) in zip(retries, starts.dropFirst()) {
            moments[retry].time = min(moments[retry].time, next.time.nextDown)
        }
        return moments.sorted(by: precedes)
    }

    /// The order of events that have the same time.
    private static func order(_ moment: TaskMoment) -> Int {
        switch moment.type {
        case "task-sent": 0
        case "task-received": 1
        case "task-started": 2
        default: 3
        }
    }
}

extension TaskAttempt {
    /// Folds a task's sorted events into attempts.
    private struct Builder {
        private var attempts: [TaskAttempt] = []
        /// The attempt that has not ended yet.
        private var open: TaskAttempt?
        /// Whether a worker has received the task since the last attempt ended.
        private var isReceivedAgain = false

        mutating func add(_ moment: TaskMoment) {
            let subject = String(moment.type.dropFirst("task-".count))
            guard moment.type.hasPrefix("task-"), TaskEventReading.isLifecycle(subject) else { return }
            let outcome = Outcome(rawValue: subject)
            let isStart = moment.type == "task-started"
            if moment.type == "task-received" { isReceivedAgain = true }

            if let outcome, belongsToLastAttempt(outcome) {
                if outcome != .rejected { attempts[attempts.count - 1].outcome = outcome }
                return
            }
            if isStart, open?.started != nil { close(.lost, at: moment.time) }

            // A sender can report after the worker, so only a worker's events begin a later attempt.
            let beginsAttempt = isStart || outcome != nil || attempts.isEmpty
            if open == nil, beginsAttempt { open = TaskAttempt(queued: attempts.last?.ended ?? moment.time) }

            if moment.type != "task-sent", let worker = moment.worker { open?.worker = worker }
            if isStart { open?.started = moment.time }
            if let outcome { close(outcome, at: moment.time, text: moment.text) }
        }

        /// Returns all attempts, including one that is still queued or running.
        mutating func finish(_ task: TaskRecord, isComplete: Bool) -> [TaskAttempt] {
            if open == nil, !task.isEnded, let ended = attempts.last?.ended { open = TaskAttempt(queued: ended) }
            // The history may have kept the start of the oldest attempt, and dropped its end.
            if !isComplete { attempts = Array(attempts.drop { $0.outcome == .lost }) }
            if task.isOrphaned { close(.lost, at: task.timestamp) }

            guard let open else { return attempts }
            return attempts + [open]
        }

        /// One run can end with two events, such as `task-failed` and `task-rejected` for `Reject`.
        private func belongsToLastAttempt(_ outcome: Outcome) -> Bool {
            guard open == nil, let last = attempts.last?.outcome, last != .retried else { return false }
            return !isReceivedAgain || (last == .revoked && outcome == .revoked)
        }

        private mutating func close(_ outcome: Outcome, at time: Double, text: String? = nil) {
            guard var attempt = open else { return }
            attempt.outcome = outcome
            attempt.ended = time
            attempt.text = text == "None" ? nil : text
            attempts.append(attempt)
            open = nil
            isReceivedAgain = false
        }
    }
}
