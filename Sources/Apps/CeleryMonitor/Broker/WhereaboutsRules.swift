import CeleryProtocol
import CeleryWorker
import ChardMonitorModel

/// What the traces of a task mean. Pure.
enum WhereaboutsRules {
    static func judge(_ traces: TaskTraces) -> Whereabouts {
        Whereabouts(
            verdict: verdict(traces),
            evidence: [
                events(traces), store(traces), workers(traces), revoked(traces), delays(traces), queue(traces),
                dead(traces),
            ]
            .compactMap { $0 }
        )
    }

    // MARK: The verdict: what is certain comes first

    private static func verdict(_ traces: TaskTraces) -> String {
        if let reason = traces.deadReason {
            return "It was dead-lettered from \(queueText(traces)): \(reason)."
        }
        if let stored = traces.stored, TaskState(rawValue: stored).isReady { return "It has finished: \(stored)." }
        let holders = traces.holders.sorted { $0.key < $1.key }
        if let (worker, _) = holders.first(where: { $0.value == "active" }) { return "It is running on \(worker)." }
        if let (worker, _) = holders.first(where: { $0.value == "reserved" }) {
            return "It is reserved by \(worker) and waiting for a free slot."
        }
        if let (worker, _) = holders.first(where: { $0.value == "scheduled" }), !traces.isPutOff {
            return "It is scheduled on \(worker) and waiting for its ETA\(etaText(traces))\(lonely(traces))."
        }
        if traces.isRevoked == true { return "It is revoked. The worker that receives it will discard it." }
        if let record = traces.record, record.isEnded { return "It has finished: \(record.state)." }
        if traces.isBody { return "It is a chord body and will run when all header tasks have finished." }
        if isEarly(traces) || traces.isPutOff {
            return "It is waiting in the broker for its ETA\(etaText(traces))\(lonely(traces))."
        }
        if traces.record?.isOrphaned == true, traces.pause == nil, traces.parked == 0, traces.silent.isEmpty {
            return "Its outcome is unknown. No worker lists it. \(unseen), or still wait in \(queueText(traces))."
        }
        if traces.record?.state == "RETRY" { return "It failed and is waiting to be retried." }
        return waiting(traces)
    }

    private static let unseen = "It may have finished unobserved, have been purged, have ended with its worker"

    private static func waiting(_ traces: TaskTraces) -> String {
        let silent = traces.silent.isEmpty ? nil : silence(traces) + " and may be running it"
        guard traces.record != nil || traces.stored != nil else {
            let early = (traces.delayed ?? 0) > 0 ? "it is delayed and no worker has seen it yet, " : ""
            return "No record of it was found. \(silent.map { "\($0). Otherwise it" } ?? "It") was never sent, its "
                + "records have expired, \(early)or its producer does not send events (task_send_sent_event)."
        }
        guard let silent else { return place(traces) }
        if let queue = traces.queue, queue.ready == 0, traces.parked == 0, traces.pause == nil {
            return "Queue \(queue.name) has no waiting messages. \(silent)."
        }
        return "\(place(traces)) \(silent)."
    }

    private static func place(_ traces: TaskTraces) -> String {
        guard let queue = traces.queue else {
            return "It is probably in \(queueText(traces)), which the broker does not list."
        }
        if queue.isPaused { return "It is probably in queue \(queue.name), which is paused." }
        if let pause = traces.pause { return "It is held by the pause of \(pause.subject). See Pauses and limits." }
        if queue.ready == 0, traces.parked > 0 {
            return "It is probably parked by a pause or a limit. Queue \(queue.name) has "
                + "\(Format.number(traces.parked, "parked task")). See the Pauses and limits page."
        }
        if queue.ready == 0, !queue.knowsUnacknowledged {
            return "Queue \(queue.name) is empty, so a Celery worker that did not reply may hold it. If that worker "
                + "has died, the task returns after visibility_timeout."
        }
        if queue.ready == 0, queue.unacknowledged == 0 {
            return "Its outcome is unknown. It is not on any worker, and queue \(queue.name) is empty. \(unseen), "
                + "or have gone to another queue."
        }
        if queue.hasNoConsumer { return "It is probably in queue \(queue.name), which has no consumer." }
        if queue.ready == 0 {
            return
                "It is probably on a worker that did not reply. Queue \(queue.name) has only unacknowledged messages."
        }
        return "It is probably waiting in queue \(queue.name)."
    }

    // MARK: The evidence

    private static func events(_ traces: TaskTraces) -> Whereabouts.Evidence? {
        guard let record = traces.record, traces.origin == nil else {
            return .init(source: "events", text: "no events received")
        }
        var text = "\(record.state), \(Format.duration(max(0, traces.now - record.timestamp))) ago"
        if let worker = record.worker { text += ", by \(worker)" }
        if let eta = record.eta { text += "; not before \(moment(eta, traces.now) ?? eta)" }
        return .init(source: "events", text: text)
    }

    private static func store(_ traces: TaskTraces) -> Whereabouts.Evidence? {
        if let problem = traces.resultProblem {
            return .init(source: "result store", text: "query failed: \(problem)")
        }
        return .init(source: "result store", text: traces.stored.map { "has \($0)" } ?? "has no result")
    }

    private static func workers(_ traces: TaskTraces) -> Whereabouts.Evidence? {
        if let problem = traces.workersProblem {
            return .init(source: "workers", text: "query failed: \(problem)")
        }
        if traces.holders.isEmpty {
            let count = traces.workers
            let text = count == 0 ? "no worker replied" : "not found on \(Format.number(count, "worker"))"
            return .init(source: "workers", text: text + (traces.silent.isEmpty ? "" : "; \(silence(traces))"))
        }
        let text = traces.holders.sorted { $0.key < $1.key }.map { "\($0.key): \($0.value)" }.joined(separator: ", ")
        return .init(source: "workers", text: text)
    }

    private static func revoked(_ traces: TaskTraces) -> Whereabouts.Evidence? {
        traces.isRevoked.map { .init(source: "revoked tasks", text: $0 ? "listed" : "not listed") }
    }

    private static func delays(_ traces: TaskTraces) -> Whereabouts.Evidence? {
        guard let delayed = traces.delayed, delayed > 0 || isEarly(traces) else { return nil }
        return .init(
            source: "delay queues",
            text:
                "\(Format.number(delayed, "delayed message")) in the broker, for all tasks combined"
        )
    }

    /// Which place it has can't be known without taking the messages in front of it out of the queue.
    private static func queue(_ traces: TaskTraces) -> Whereabouts.Evidence? {
        guard let name = traces.queueName else { return nil }
        let doubt = traces.queueDoubt.map { "; the task's queue is \($0)" } ?? ""
        guard let queue = traces.queue else {
            return .init(source: "queue \(name)", text: (traces.brokerProblem ?? "there is no such queue") + doubt)
        }
        var text = "\(messages(queue.ready)) ready"
        if queue.ready > 0 { text += ", ahead of or behind this task" }
        text += "; \(queue.knowsUnacknowledged ? "\(queue.unacknowledged) unacknowledged" : queue.unacknowledgedWords)"
        text += "; \(queue.consumersWords)"
        if queue.isPaused { text += "; paused" }
        return .init(source: "queue \(name)", text: text + doubt)
    }

    private static func dead(_ traces: TaskTraces) -> Whereabouts.Evidence? {
        if let reason = traces.deadReason { return .init(source: "dead letters", text: "found: \(reason)") }
        guard let seen = traces.deadSeen else { return nil }
        return .init(
            source: "dead letters",
            text: seen == 0 ? "none" : "not found in \(messages(seen)) checked"
        )
    }

    // MARK: Words

    private static func messages(_ count: Int) -> String { "\(count) message\(count == 1 ? "" : "s")" }

    private static func silence(_ traces: TaskTraces) -> String {
        "\(FindingRules.list(traces.silent)) \(traces.silent.count == 1 ? "does" : "do") not reply"
    }

    private static func queueText(_ traces: TaskTraces) -> String {
        traces.queueName.map { "queue \($0)" } ?? "its queue"
    }

    /// With a comma before it.
    private static func etaText(_ traces: TaskTraces) -> String {
        traces.record?.eta.map { ", \(moment($0, traces.now) ?? $0)" } ?? ""
    }

    /// `15:19:00 UTC, in 59 min`, without a zone by the reader's own clock; nil: it is no time.
    private static func moment(_ eta: String, _ now: Double) -> String? {
        Timestamp(iso: eta).map {
            "\(Format.time($0.secondsSince1970, now: now).text)\(ViewerTimeZone.current.isUTC ? " UTC" : ""), "
                + Format.ago(now - $0.secondsSince1970)
        }
    }

    /// When its time comes, somebody must be there.
    private static func lonely(_ traces: TaskTraces) -> String {
        guard let queue = traces.queue, queue.hasNoConsumer else { return "" }
        return queue.isPaused ? ", but queue \(queue.name) is paused" : ", but queue \(queue.name) has no consumer"
    }

    private static func isEarly(_ traces: TaskTraces) -> Bool {
        guard let eta = traces.record?.eta, let time = Timestamp(iso: eta) else { return false }
        return time.secondsSince1970 > traces.now
    }
}
