import CeleryWorker

/// A task's record together with its state, as a client sees them.
final class TaskView: Sendable {
    let record: TaskRecord
    /// The task's state. Nil until a worker stores one.
    let meta: ResultMeta?
    /// Another state that a worker stored after the task's final state was reported.
    let laterState: TaskState?
    /// Whether the workers store this task's states where the gateway cannot see them.
    let isHidden: Bool

    /// - Parameter meta: The state in the result backend.
    init(record: TaskRecord, meta: ResultMeta? = nil, isHidden: Bool = false) {
        self.record = record
        self.isHidden = isHidden
        self.meta = record.reportedFailure.map { TaskStates.meta($0, of: record.id) } ?? meta
        laterState = meta?.status == self.meta?.status ? nil : meta?.status
    }

    var hasEnded: Bool { meta?.status.isReady == true }

    /// Whether the result that the gateway has reported has expired, or was deleted or replaced.
    var isForgotten: Bool { record.hasSucceeded && meta?.status != .success }

    /// The value of a custom state. The value of STARTED is not progress, because it only names the worker.
    var progress: CeleryValue? {
        guard let meta, case .custom = meta.status, meta.status != .unreadable, !meta.result.isNull else { return nil }
        return meta.result
    }

    /// The task as a `TaskSchemas.task`. It has no traceback, which would show the workers' code.
    var resource: CeleryValue {
        let state = meta?.status ?? .pending
        var fields: CeleryMap = [
            "id": .string(record.id),
            "task": .string(record.task),
            "state": .string(state.rawValue),
            "done": .bool(hasEnded),
            "created_at": .string(Timestamp(microsecondsSince1970: Int64(record.created) * 1000).iso),
        ]
        if !record.environment.isEmpty { fields["environment"] = .string(record.environment) }

        if let meta {
            if hasEnded, let time = meta.doneAt { fields["ended_at"] = .string(time.iso) }
            if let laterState { fields["later_state"] = .string(laterState.rawValue) }
            addOutcome(of: meta, to: &fields)
        } else if isHidden {
            fields["warning"] =
                "the gateway cannot see this task's state, so it stays PENDING; the gateway's log has the fix"
        }
        return .map(fields)
    }

    /// Adds the result, the error or the progress, whichever the state has.
    private func addOutcome(of meta: ResultMeta, to fields: inout CeleryMap) {
        switch meta.status {
        case .success:
            if let reason = meta.others["chard_not_json"]?.stringValue {
                fields["warning"] = .string("the result cannot be written as JSON: \(reason)")
            } else {
                fields["result"] = meta.result
            }
        case let state where state.isException || state == .unreadable:
            let exception = ExceptionRecord(meta.result)?.unwrapped
            fields["error"] = [
                "type": .string(exception?.className ?? "Exception"),
                "message": .string(exception?.plainMessage ?? ""),
            ]
        default:
            if let progress { fields["progress"] = progress }
        }
    }
}

extension TaskState {
    /// A worker has stored a state that the gateway cannot decode. The task may be running, or may have ended in any way.
    static let unreadable = TaskState.custom("UNREADABLE")
}
