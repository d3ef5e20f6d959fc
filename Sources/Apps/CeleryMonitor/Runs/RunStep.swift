/// One row of a run's timeline: an attempt, a task, a step of a process, or a group of these.
///
/// It holds no formatted times, because a run can have tens of thousands and a page shows only a few.
struct RunStep: Sendable {
    /// The step's key, which is unique in its run.
    var key: String
    var name: String
    var detail = ""
    var state: RunState
    var spans: [RunSpan]
    /// The ID of the step's task or subprocess, and the path of that page without the ID.
    var target: (folder: String, id: String)?
    var children: [RunStep] = []
    /// What the children are, in the plural.
    var childNoun = "tasks"
    /// Whether its children run side by side, so that the sum of their times means nothing.
    var isParallel = false

    var start: Double? { spans.lazy.map(\.from).min() }

    /// The seconds spent waiting, or nil for parallel steps.
    var waited: Double? { isParallel ? nil : total(spans.filter { $0.kind == .waiting }) }

    var omitsBroker: Bool { spans.contains(where: \.omitsBroker) }

    /// The seconds spent running. For parallel steps, that is the time from the first start to the last end.
    var ran: Double? {
        let busy = spans.filter { $0.kind != .waiting }
        guard isParallel, let from = busy.lazy.map(\.from).min(), let to = busy.lazy.map(\.to).max() else {
            return total(busy)
        }
        return to - from
    }

    private func total(_ spans: [RunSpan]) -> Double? {
        spans.isEmpty ? nil : spans.reduce(0) { $0 + $1.to - $1.from }
    }
}

/// One bar of a timeline. Times are seconds since 1970.
struct RunSpan: Sendable, Hashable {
    /// Where bars overlap, a later kind covers an earlier one.
    enum Kind: String, Sendable, CaseIterable {
        case waiting, succeeded, stopped, compensation, retried, running, failed
    }

    var kind: Kind
    var from: Double
    var to: Double
    /// Whether this is a wait that begins only when a worker received the task.
    var omitsBroker = false

    /// The times can come from different machines, so an end before the start becomes the start.
    init(_ kind: Kind, _ from: Double, _ to: Double) {
        self.kind = kind
        self.from = from
        self.to = max(from, to)
    }
}

/// The badge of a run or a step.
struct RunState: Sendable, Hashable {
    /// The cases are in the order in which steps need attention.
    enum Phase: Int, Sendable {
        case failed, unfinished, finished
    }

    var stateText: String
    /// The CSS class; see `.state` in style.css.
    var stateClass: String
    var phase: Phase

    init(_ text: String, _ style: String, _ phase: Phase) {
        stateText = text
        stateClass = style
        self.phase = phase
    }

    static let blocked = RunState("blocked", "warning", .failed)

    /// The state of several tasks together, from their counts by Celery state.
    init(states: [String: Int]) {
        func has(_ names: String...) -> Bool { names.contains { states[$0, default: 0] > 0 } }
        if has("FAILURE") {
            self.init("has failures", "failure", .failed)
        } else if has("PENDING", "RECEIVED", "STARTED", "RETRY") {
            self.init("running", "started", .unfinished)
        } else if has("UNKNOWN") {
            self.init("unknown", "warning", .finished)
        } else if has("REVOKED", "REJECTED") {
            self.init("stopped", "revoked", .finished)
        } else {
            self.init("done", "success", .finished)
        }
    }
}
