/// One row of a run's timeline: an attempt, a task, a step of a process, or a group of these.
///
/// It holds no formatted times, because a run can have tens of thousands and a page shows only a few.
struct RunStep: Sendable {
    /// Unique in its run.
    var key: String
    var name: String
    var detail = ""
    var state: RunState
    var spans: [RunSpan]
    /// The ID of its task or subprocess, and that page's path without the ID.
    var target: (folder: String, id: String)?
    var children: [RunStep] = []
    /// What the children are, in the plural.
    var childNoun = "tasks"
    /// Whether its children run side by side, so that the sum of their times means nothing.
    var isParallel = false

    var start: Double? { spans.lazy.map(\.from).min() }

    var waited: Double? { isParallel ? nil : total(spans.filter { $0.kind == .waiting }) }

    var omitsBroker: Bool { spans.contains(where: \.omitsBroker) }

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
    /// For a wait that begins only when a worker received the task.
    var omitsBroker = false

    /// The times can come from different machines, so an end before the start becomes the start.
    init(_ kind: Kind, _ from: Double, _ to: Double) { (self.kind, self.from, self.to) = (kind, from, max(from, to)) }
}

/// The badge of a run or a step.
struct RunState: Sendable, Hashable {
    /// In the order in which steps need attention.
    enum Phase: Int, Sendable {
        case failed, unfinished, finished
    }

    var stateText: String
    /// See `.state` in style.css.
    var stateClass: String
    var phase: Phase

    init(_ text: String, _ style: String, _ phase: Phase) { (stateText, stateClass, self.phase) = (text, style, phase) }

    static let blocked = RunState("blocked", "warning", .failed)

    /// Of several tasks together, from their counts by Celery's state.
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
