import CeleryProtocol
import CeleryWorker
import ChardAlerts
import ChardHistory
import ChardMonitorModel
import OrderedCollections

/// A task without events, reconstructed from a worker, the broker, its chord or the result backend.
struct InferredTask: Sendable {
    var record: TaskRecord
    /// Where the information came from, for display.
    var origin: String
    /// Whether the task is the body of a chord whose members have not all ended.
    var isBody = false

    /// Returns nil if no source knows the task.
    ///
    /// - Parameters:
    ///   - held: What each worker that has the task has replied, by worker.
    ///   - meta: The task's stored result.
    init?(_ id: String, held: [String: Inspector.Held], meta: ResultMeta?, _ monitor: Monitor, now: Double) async {
        let redaction = monitor.redaction(for: meta)
        // In alphabetical order, `active` comes before `reserved` and `scheduled`.
        if let (worker, held) = held.min(by: { ($0.value.state, $0.key) < ($1.value.state, $1.key) }) {
            record = TaskRecord(held: held, by: worker, id: id, redaction, now: now)
            origin = worker
            if held.state == "scheduled" {
                record.eta = try? await monitor.ask(.workers) { await monitor.inspector.eta(of: id, at: worker) }
            }
            return
        }

        let members = (try? await monitor.history.members(ofChord: id, limit: 1)) ?? []
        if let meta {
            record = TaskRecord(stored: meta, id: id, redaction, now: now)
            origin = "the result backend"
            // This is the only record of a chord body that never ran because a member failed.
            if let member = members.first { record.join(member) }
            return
        }

        if let member = members.first {
            record = TaskRecord(id: id, timestamp: now)
            origin = "the members of its chord"
            record.join(member)
            isBody = true
        } else if let delayed = try? await monitor.ask(.broker, { await monitor.delays.find(id) }) {
            record = delayed
            origin = "the broker"
        } else {
            return nil
        }
    }
}

extension TaskRecord {
    /// Completes a chord's body from one of its members.
    fileprivate mutating func join(_ member: TaskRecord) {
        name = name ?? member.chordTask
        rootID = member.rootID
        workflow = member.workflowID
    }

    /// Reads a worker's reply, which is `request.info()` of `celery/worker/request.py`.
    init(held: Inspector.Held, by worker: String, id: String, _ redaction: Redaction, now: Double) {
        self.init(id: id, timestamp: now)
        state = held.state == "active" ? "STARTED" : "RECEIVED"
        self.worker = worker
        let info = redaction.value(held.info)
        name = info["name"]?.stringValue.map { TaskEventReading.cut($0, to: 255) }
        args = info["args"].flatMap { value in value.arrayValue.map { PythonRepr.arguments($0) } ?? value.stringValue }
        kwargs = info["kwargs"].flatMap { value in value.mapValue.map { PythonRepr.keywords($0) } ?? value.stringValue }
        started = held.state == "active" ? min(now, TaskEventReading.time(info["time_start"], now: now)) : nil
        queue = info["delivery_info"]?["routing_key"]?.stringValue.map { TaskEventReading.cut($0, to: 255) }
    }

    /// Reads a stored result.
    init(stored meta: ResultMeta, id: String, _ redaction: Redaction, now: Double) {
        let done = meta.doneAt?.secondsSince1970
        self.init(id: id, timestamp: done ?? now)
        state = meta.status.rawValue
        name = meta.extended?.name
        worker = meta.extended?.worker
        parentID = meta.parentID
        groupID = meta.groupID

        switch state {
        case "SUCCESS": succeeded = done
        case "FAILURE": failed = done
        case "REVOKED": revoked = done
        default: break
        }

        if meta.exception != nil {
            exception = ExceptionRecord(redaction.value(meta.result))?.pythonRepr
            traceback = redaction.text(meta.traceback)
        } else if state == "SUCCESS" {
            result = PythonRepr.repr(redaction.value(meta.result), maxLength: 8000)
        }
    }
}
