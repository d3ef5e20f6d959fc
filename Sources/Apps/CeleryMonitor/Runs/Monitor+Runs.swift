import ChardHistory
import ChardMonitorModel
import ProcessEngine

extension Monitor {
    /// The badge of a task in a timeline.
    func state(of task: TaskRecord, now: Double) -> RunState {
        if task.neverRan { return RunState("not run", "off", .finished) }
        let phase = phase(of: task, now: now)
        // A chord's body is known from its members before it is sent.
        if phase == .queued, task.state == "PENDING", task.sent == nil, task.queue == nil {
            return RunState("not started", "off", .unfinished)
        }

        let title = phase == .other ? Format.short(task.state.lowercased(), 40) : phase.title
        switch phase {
        case .failed, .lost: return RunState(title, phase.style, .failed)
        case .unknown: return RunState(title, phase.style, .finished)
        default: return RunState(title, phase.style, task.isEnded ? .finished : .unfinished)
        }
    }

    /// The durable processes with these IDs, by the ID that was asked for. Empty while the database is unavailable.
    func summaries(of ids: [String]) async -> [String: ProcessSummary] {
        guard processes != nil, !ids.isEmpty else { return [:] }
        return (try? await withProcessEngine { try await $0.summaries(of: ids) }) ?? [:]
    }
}

extension TaskRecord {
    /// Whether the task has the error that is stored for a chord's body when one of its members has failed.
    var hasChordError: Bool { state == "FAILURE" && exception?.hasPrefix("ChordError") == true }

    /// The state whose colour the task has in a graph.
    var drawnState: String { neverRan ? "PENDING" : state }

    /// The durable process that the task starts or is a step of.
    var processID: String? {
        if standsForProcess { return id }
        return isProcessStep ? rootID : nil
    }
}
