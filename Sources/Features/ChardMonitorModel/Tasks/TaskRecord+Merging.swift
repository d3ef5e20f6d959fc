import CeleryProtocol
import OrderedCollections

/// What becomes of a record when an event comes: `Task.event` in `celery/events/state.py`.
///
/// Events may come in any order, since senders and workers tell each on their own, and again, when a monitor hears
/// twice. So states have a precedence, and a lower one adds to the record without changing its state. Times decide
/// where Celery lets any event win, which is around retries. The logical clock decides nothing: it begins anew with
/// every cluster (https://github.com/mher/flower/issues/831).
extension TaskRecord {
    /// `celery/states.py` PRECEDENCE, the highest first. Any of these replaces a state that is not listed.
    private static let precedence = [
        "SUCCESS": 0, "FAILURE": 1, "REVOKED": 3, "STARTED": 4, "RECEIVED": 5, "REJECTED": 6, "RETRY": 7, "PENDING": 8,
    ]

    private static let times: [String: any WritableKeyPath<TaskRecord, Double?> & Sendable] = [
        "sent": \.sent, "received": \.received, "started": \.started, "succeeded": \.succeeded, "failed": \.failed,
        "retried": \.retried, "revoked": \.revoked, "rejected": \.rejected,
    ]

    /// What the columns of a record tell of its past.
    package var ownMoments: [TaskMoment] {
        Self.times.compactMap { subject, path in
            self[keyPath: path].map {
                TaskMoment(
                    type: "task-\(subject)",
                    time: $0,
                    worker: subject == "sent" ? client : worker,
                    text: nil
                )
            }
        }
    }

    /// An event's mark on a record.
    package struct Change {
        /// Nothing: the event was here before.
        package var isRepeated = false
        /// What the columns can't hold.
        package var moments: [TaskMoment] = []
    }

    package init(id: String, name: String? = nil, state: String = "PENDING", timestamp: Double) {
        self.init(id: id, name: name, state: state, clock: 0, timestamp: timestamp)
    }

    /// Whether the event may be one of the moments that are kept beside the record.
    package func mayKnow(_ event: TaskEventReading) -> Bool {
        guard let path = Self.times[event.subject] else { return true }
        return self[keyPath: path].map { event.timestamp < $0 } ?? false
    }

    /// - Parameter maxText: Bytes of a text that are kept.
    package mutating func merge(_ event: TaskEventReading, maxText: Int) -> Change {
        guard !event.isCustom else { return merge(custom: event) }
        var change = Change()
        let time = event.timestamp
        // The record names one worker, so the start on the previous one is kept beside it.
        let changesWorker = !event.isSent && worker != nil && event.hostname != nil && event.hostname != worker
        let previous = changesWorker ? ownMoments.filter { $0.type == "task-started" && $0.type != event.type } : []
        if let path = Self.times[event.subject] {
            let known = self[keyPath: path]
            guard known != time else { return Change(isRepeated: true) }
            if let known {
                let isOlder = time < known
                let earlier = isOlder ? event.hostname : event.isSent ? client : worker
                change.moments = [
                    TaskMoment(
                        type: event.type,
                        time: min(time, known),
                        worker: earlier,
                        text: isOlder ? event.detail : nil
                    )
                ]
                guard !isOlder else { return change }
            }
            self[keyPath: path] = time
        } else {
            guard state != event.state || timestamp != time else { return Change(isRepeated: true) }
            change.moments = [TaskMoment(type: event.type, time: time, worker: event.hostname, text: nil)]
        }
        if let detail = event.detail {
            change.moments.append(TaskMoment(type: event.type, time: time, worker: event.hostname, text: detail))
        }
        if let real = realName(in: event) {
            change.moments.append(TaskMoment(type: TaskMoment.realName, time: time, worker: nil, text: real))
        }
        change.moments += previous
        take(event, maxText)
        return change
    }

    /// - Parameter held: The task as a worker listed it at `held.timestamp`. Later events take precedence.
    package mutating func merge(held: TaskRecord, maxText: Int) {
        (name, queue, eta) = (name ?? held.name, queue ?? held.queue, eta ?? held.eta)
        args = args ?? held.args.map { TaskEventReading.cut($0, to: maxText) }
        kwargs = kwargs ?? held.kwargs.map { TaskEventReading.cut($0, to: maxText) }
        guard !isEnded, timestamp <= held.timestamp else { return }
        if state != "RETRY" || held.state == "STARTED" { state = held.state }
        (worker, isOrphaned) = (held.worker, false)
        // The event and the worker's list differ slightly about the same start.
        if let start = held.started, start > (started ?? 0) + 2 { started = start }
        timestamp = max(timestamp, held.started ?? held.timestamp)
    }

    /// Unlike in Celery's `State`, a custom event never replaces a state: the task is still queued or running.
    private mutating func merge(custom event: TaskEventReading) -> Change {
        if timestamp == 0, Self.precedence[event.state] == nil { (state, worker) = (event.state, event.hostname) }
        if event.timestamp > timestamp, event.hostname == worker { isOrphaned = false }
        timestamp = max(timestamp, event.timestamp)
        let progress = TaskProgress(.map(event.fields))
        let type = progress == nil ? event.type : TaskMoment.progress
        let moment = TaskMoment(type: type, time: event.timestamp, worker: event.hostname, text: progress?.json)
        return Change(moments: [moment])
    }

    /// A worker's events have a task's `shadow` as its name. Chard's also have the real name, as does the sender's.
    private func realName(in event: TaskEventReading) -> String? {
        if let real = event.text("task_name") { return real }
        guard let name, let other = event.text("name"), name != other else { return nil }
        if event.isSent { return other }
        // A later change of name is from `Task.replace`.
        return sent != nil && worker == nil ? name : ""
    }

    /// Whether the event's state is superseded by the record's.
    private func supersedes(_ event: TaskEventReading) -> Bool {
        // Not `timestamp`, which includes custom events. They can overtake the worker's own.
        var isOlder: Bool { Self.times.values.contains { self[keyPath: $0] ?? 0 > event.timestamp } }
        guard let own = Self.precedence[state] else { return isOlder }
        guard let other = Self.precedence[event.state] else { return isEnded || isOlder }
        // A worker reports a retry after it has sent it, so a quick last attempt can end before that event.
        if retries > 0, min(own, other) <= 1, [state, event.state].contains("RETRY"), !isRunningAgain {
            return own < other
        }
        return event.state == "RETRY" || state == "RETRY" ? isOlder : other > own
    }

    private mutating func take(_ event: TaskEventReading, _ maxText: Int) {
        if event.isSent { client = event.hostname ?? client } else { worker = event.hostname ?? worker }
        let isEarlier = supersedes(event)
        if !isEarlier { state = event.state }
        if !isEarlier || event.timestamp > timestamp { isOrphaned = false }
        takeQueue(event)
        timestamp = max(timestamp, event.timestamp)
        clock = event.integer("clock") ?? clock
        traceID = event.text("trace_id") ?? traceID
        takeDescription(event, maxText)
        guard !isEarlier || event.state != "RECEIVED" else { return }
        takeOutcome(event, maxText, isEarlier: isEarlier)
    }

    /// Celery's merge rule of RECEIVED; what the sender tells is the same.
    private mutating func takeDescription(_ event: TaskEventReading, _ maxText: Int) {
        if !event.isSent || name == nil { name = event.text("name") ?? name }
        if name == nil { name = TaskEventReading.unregisteredName(in: event.fields) }
        // Both tell the arguments; the worker's word stands, whichever came first (`merge_rules` there).
        if !event.isSent || received == nil {
            args = event.text("args", to: maxText) ?? args
            kwargs = event.text("kwargs", to: maxText) ?? kwargs
            retries = event.integer("retries") ?? retries
            eta = event.text("eta") ?? eta
            expires = event.text("expires") ?? expires
        }
        rootID = event.text("root_id") ?? rootID
        parentID = event.text("parent_id") ?? parentID
        groupID = event.text("group_id") ?? groupID
        chordID = event.text("chord_id") ?? chordID
        chordTask = event.text("chord_task") ?? chordTask
        exchange = event.text("exchange") ?? exchange
        routingKey = event.text("routing_key") ?? routingKey
    }

    /// The newest word counts: who sends it knows where to, and who takes it, from where it came in the end.
    private mutating func takeQueue(_ event: TaskEventReading) {
        if let told = event.text("queue"), !told.isEmpty {
            guard !isQueueTold || event.timestamp >= timestamp else { return }
            (queue, isQueueTold) = (told, true)
        } else if !isQueueTold, let key = event.text("routing_key"), !key.isEmpty {
            queue = key
        }
    }

    private mutating func takeOutcome(_ event: TaskEventReading, _ maxText: Int, isEarlier: Bool) {
        runtime = event.seconds("runtime") ?? runtime
        if !isEarlier || result == nil { result = event.text("result", to: maxText) ?? result }
        if !isEarlier || exception == nil {
            exception = event.text("exception", to: maxText) ?? exception
            traceback = event.traceback(to: maxText) ?? traceback
        }
    }
}

extension TaskEventReading {
    /// What a timeline says beside the event's name.
    package var detail: String? {
        if isStored { return TaskMoment.fromBackend }
        return switch subject {
        case "retried": text("exception", to: 500)
        case "revoked":
            if fields["terminated"]?.boolValue == true {
                "terminated" + (text("signum", to: 20).map { " by signal \($0)" } ?? "")
            } else {
                fields["expired"]?.boolValue == true ? "expired" : nil
            }
        case "rejected": fields["requeue"]?.boolValue == true ? "put back into its queue" : nil
        default: nil
        }
    }
}
