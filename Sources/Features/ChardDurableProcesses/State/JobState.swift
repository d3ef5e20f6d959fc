import CeleryProtocol

/// One step, or one item of a step with `each`.
package struct Job: Sendable, Hashable, CustomStringConvertible {
    package var step: String
    package var item: Int?
    /// Selects an entry of `ProcessState.formers` instead of the current attempt.
    package var former: Int?

    package init(_ step: String, item: Int? = nil, former: Int? = nil) {
        self.step = step
        self.item = item
        self.former = former
    }

    package var description: String {
        (item.map { "\(step)[\($0)]" } ?? step) + (former == nil ? "" : " (earlier attempt)")
    }
}

/// The progress of a job.
package struct JobState: Sendable, Hashable {
    package enum Status: String, Sendable, Hashable {
        case pending, running
        /// Waits for its next attempt.
        case resting
        case done, failed, skipped
        case undoing
        /// Waits until its compensation is retried.
        case undoResting
        case undone
    }

    package var status = Status.pending
    /// The number of its last attempt among all calls of the process.
    package var call = 0
    /// Attempts since it was last reset.
    package var tries = 0
    package var result = CeleryValue.null
    /// The artifact that holds a large result.
    package var artifact: String?
    package var error: String?
    package var errorType: ErrorType?
    /// Times are milliseconds since 1970.
    package var began: Int?
    package var ended: Int?
    /// When it times out, or when it may start again.
    package var due: Int?
    /// Its place among all that have ended. They are compensated in reverse order.
    package var rank = 0
    /// Whether it has not succeeded but may have taken effect.
    package var isDoubtful = false
    package var undoCall = 0
    package var undoTries = 0
    /// On the last step of a loop: the current round.
    package var round = 1
    /// Whether an operator skipped or resolved it.
    package var isManual = false
    /// Whether it was skipped because another branch was taken.
    package var isBypassed = false
    /// The call of the first attempt at its current effect. Retries share it, and a compensation ends it.
    var firstCall = 0
    /// The attempts behind `isDoubtful`.
    var doubts = 0
    /// Calls up to this number were compensated or superseded, so their success cannot become its result.
    var writtenOff = 0
    /// The values that its compensation refers to, by path. Set before the process's values change.
    var pins: CeleryMap?
    /// The latest attempts to compensate it that timed out. They may still succeed.
    var lapsedUndos: [Int] = []
    /// A subprocess: whether its own `undo` task has run.
    var isHalfUndone = false

    package init() {}

    /// Whether it waits for a report or a time.
    package var isActive: Bool { status == .running || status == .undoing }

    /// Whether an effect may be left, if its step has any.
    var needsUndoing: Bool {
        switch status {
        case .done, .undoing, .undoResting: true
        case .failed, .skipped, .pending, .resting: isDoubtful
        case .running, .undone: false
        }
    }

    /// The call whose report it waits for.
    var awaitedCall: Int? { status == .running ? call : status == .undoing ? undoCall : nil }
}

/// The progress of a step. A step with `each` also has a job for each item.
package struct StepState: Sendable, Hashable {
    package var job = JobState()
    package var items = ItemStates()
    /// The list of `each`, as it was when the step began.
    var list: KeptValue?
    /// On the last step of a loop: its result in the previous round.
    var previous: KeptValue?

    package init() {}

    /// What the step returned: with `each`, a list.
    package var result: CeleryValue {
        items.isEmpty || !job.result.isNull ? job.result : .array(items.map(\.result))
    }
}

/// A value in the state, or the ID of the artifact that holds it.
enum KeptValue: Sendable, Hashable {
    case value(CeleryValue)
    case artifact(String)

    init(_ event: ProcessEvent) { self = event.artifact.map(Self.artifact) ?? .value(event.value ?? .null) }

    var artifact: String? { if case .artifact(let id) = self { id } else { nil } }
}
