import ChardMonitorModel

/// One attempt of a task, from its events.
package struct TaskAttempt: Sendable {
    /// When it was sent, or when the attempt before it ended.
    package var queued: Double
    package var started: Double?
    package var ended: Double?
    /// nil while it has not ended.
    package var outcome: Outcome?
    package var worker: String?
    /// For example the exception that caused a retry.
    package var text: String?
    /// Whether `queued` is only when a worker received it.
    package var omitsBroker = false

    package enum Outcome: String, Sendable {
        case succeeded, failed, retried, revoked, rejected
        /// It was started again, or its worker is gone, without a final event.
        case lost
    }

    /// - Parameter moments: In any order.
    package static func all(_ task: TaskRecord, _ moments: [TaskMoment]) -> [TaskAttempt] {
        var attempts: [TaskAttempt] = []
        var open: TaskAttempt?
        var isReceivedAgain = false
        func close(_ outcome: Outcome, at time: Double, _ text: String? = nil) {
            guard var attempt = open else { return }
            attempt.outcome = outcome
            attempt.ended = time
            attempt.text = text == "None" ? nil : text
            attempts.append(attempt)
            open = nil
            isReceivedAgain = false
        }
        for moment in inOrder(moments, isComplete: omitted(task, moments) == 0) {
            let subject = String(moment.type.dropFirst("task-".count))
            guard moment.type.hasPrefix("task-"), TaskEventReading.isLifecycle(subject) else { continue }
            let outcome = Outcome(rawValue: subject)
            if moment.type == "task-received" { isReceivedAgain = true }
            // One run can end with two events, such as task-failed and task-rejected for `Reject`.
            if let outcome, open == nil, let last = attempts.last?.outcome, last != .retried,
                !isReceivedAgain || last == .revoked && outcome == .revoked
            {
                if outcome != .rejected { attempts[attempts.count - 1].outcome = outcome }
                continue
            }
            if moment.type == "task-started", open?.started != nil { close(.lost, at: moment.time) }
            // A sender can report after the worker, so only a worker's events begin a later attempt.
            let begins = moment.type == "task-started" || outcome != nil || attempts.isEmpty
            if open == nil, begins { open = TaskAttempt(queued: attempts.last?.ended ?? moment.time) }
            if moment.type != "task-sent", let worker = moment.worker { open?.worker = worker }
            if moment.type == "task-started" { open?.started = moment.time }
            if let outcome { close(outcome, at: moment.time, moment.text) }
        }
        if open == nil, !task.isEnded, let ended = attempts.last?.ended { open = TaskAttempt(queued: ended) }
        // The history may have dropped the end of the oldest attempt that it still has the start of.
        if omitted(task, moments) > 0 { attempts = Array(attempts.drop { $0.outcome == .lost }) }
        if task.isOrphaned { close(.lost, at: task.timestamp) }
        let sent = moments.filter { $0.type == "task-sent" }.map(\.time).min()
        return (attempts + (open.map { [$0] } ?? [])).withBrokerTime(of: task, sent: sent)
    }

    /// The number of earlier attempts that the history does not have.
    package static func omitted(_ task: TaskRecord, _ moments: [TaskMoment]) -> Int {
        max(0, min(max(task.retries, 0), 1 << 40) - moments.count { $0.type == "task-retried" })
    }

    /// A worker reports a retry after it has sent it, so the next attempt can start first. Such a report is moved before
    /// that start, unless an attempt has no report and it is unknown which.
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

    /// For events with the same time.
    private static func order(_ moment: TaskMoment) -> Int {
        switch moment.type {
        case "task-sent": 0
        case "task-received": 1
        case "task-started": 2
        default: 3
        }
    }
}
