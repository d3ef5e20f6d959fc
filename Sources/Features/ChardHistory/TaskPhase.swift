import CeleryProtocol
import CeleryWorker
import ChardAdmin
import ChardMonitorModel

/// A task's state as the pages name it. The history and the API keep Celery's states.
package enum TaskPhase: String, CaseIterable, Sendable {
    case scheduled, queued, paused, waiting, running, retrying, failed, succeeded, revoked
    /// The task died with its worker, and nothing will run it again.
    case lost
    /// The task has no reported outcome, and neither a worker nor the broker is known to have it.
    case unknown
    /// REJECTED, or a custom state.
    case other

    /// The usual phase for a Celery state. An ETA, a pause, a limit or a lost worker can put a task in another one.
    package init(state: String) {
        self = Self.allCases.first { $0.states.contains(state) } ?? .other
    }

    /// The Celery states whose tasks are in this phase by default.
    package var states: Set<String> {
        switch self {
        case .queued: ["PENDING", "RECEIVED"]
        case .running: ["STARTED"]
        case .retrying: ["RETRY"]
        case .failed: ["FAILURE"]
        case .succeeded: ["SUCCESS"]
        case .revoked: ["REVOKED"]
        case .scheduled, .paused, .waiting, .lost, .unknown, .other: []
        }
    }

    /// Whether the task has ended. Each of these phases is just another name for one Celery state.
    package var isFinal: Bool { [.failed, .succeeded, .revoked].contains(self) }
}

/// Gives tasks their phases. No event says that a task was parked, so that follows from the pauses and limits.
package struct PhaseRules: Sendable {
    /// A task name and queue for which tasks are parked.
    private struct Line: Hashable {
        var task: String
        var queue: String?
    }

    private let pauses: [(pause: Pause, pattern: GlobPattern?)]
    private let lines: Set<Line>
    private let now: Double

    /// - Parameter now: Seconds since 1970.
    package init(_ held: HeldCounts = HeldCounts(), now: Double) {
        pauses = held.pauses.map { ($0.pause, $0.pause.task.map { GlobPattern($0) }) }
        lines = Set(held.lines.filter { $0.reason != .worker }.map { Line(task: $0.task, queue: $0.queue) })
        self.now = now
    }

    /// Whether any task is paused or parked.
    var holdsAny: Bool { !pauses.isEmpty || !lines.isEmpty }
    /// Whether a phase can depend on a task's arguments.
    var readsArguments: Bool { pauses.contains { !$0.pause.arguments.isEmpty } }

    package func phase(of task: TaskRecord) -> TaskPhase {
        let usual = TaskPhase(state: task.state)
        if usual == .queued { return phase(ofUnstarted: task) }
        if usual == .running, task.lost != nil { return .lost }
        return task.isOrphaned && !task.isEnded ? .unknown : usual
    }

    private func phase(ofUnstarted task: TaskRecord) -> TaskPhase {
        if let eta = task.eta.flatMap(Timestamp.init(iso:)), eta.secondsSince1970 > now {
            return task.retries > 0 ? .retrying : .scheduled
        }
        if pause(of: task) != nil { return .paused }
        if task.state == "RECEIVED", lines.contains(Line(task: task.name ?? "", queue: task.queue)) { return .waiting }
        return task.isOrphaned ? .unknown : .queued
    }

    /// The pause that keeps the task from starting.
    package func pause(of task: TaskRecord) -> Pause? {
        let match = pauses.first { pause, pattern in
            if let queue = pause.queue, queue != task.queue { return false }
            if let pattern, !pattern.matches(task.name ?? "") { return false }
            return pause.arguments.allSatisfy { name, value in task.hasArgument(name, value: value) }
        }
        return match?.pause
    }
}
