import CeleryProtocol

/// One step, or one item of a step with `each`.
package struct Job: Sendable, Hashable, CustomStringConvertible {
    package var step: String
    package var item: Int?
    /// Selects an entry of `ProcessState.formerJobs` instead of the current attempt.
    package var former: Int?

    package init(_ step: String, item: Int? = nil, former: Int? = nil) {
        self.step = step
        self.item = item
        self.former = former
    }

    package var description: String {
        let name = item.map { "\(step)[\($0)]" } ?? step
        return former == nil ? name : name + " (earlier attempt)"
    }
}

/// The progress of a job.
package struct JobState: Sendable, Hashable {
    package enum Status: String, Sendable, Hashable {
        case pending, running
        /// The job waits for its next attempt.
        case resting
        case done, failed, skipped
        /// The job is being compensated.
        case undoing
        /// The job waits until its compensation is retried.
        case undoResting
        case undone
    }

    package var status = Status.pending
    /// The number of the job's last attempt among all calls of the process.
    package var call = 0
    /// The number of attempts since the job was last reset.
    package var tries = 0
    package var result = CeleryValue.null
    /// The artifact that holds a large result.
    package var artifact: String?
    package var error: String?
    package var errorType: ErrorType?
    /// When the first attempt began. All times are milliseconds since 1970.
    package var began: Int?
    package var ended: Int?
    /// When the job times out, or when it may start again.
    package var due: Int?
    /// The job's position among all jobs that have ended, from 1. They are compensated in reverse order.
    package var rank = 0
    /// Whether the job has not succeeded but may have taken effect.
    package var isDoubtful = false
    /// The call of the latest attempt to compensate the job, and the number of such attempts.
    package var undoCall = 0
    package var undoTries = 0
    /// The current round, if this is the last step of a loop.
    package var round = 1
    /// Whether an operator skipped or resolved it.
    package var isManual = false
    /// Whether the job was skipped because another branch was taken.
    package var isBypassed = false
    /// The call of the first attempt at its current effect. Retries share it, and a compensation ends it.
    var firstCall = 0
    /// The number of attempts that make the job doubtful.
    var doubts = 0
    /// Calls up to this number were compensated or superseded, so their success cannot become its result.
    var lastSupersededCall = 0
    /// The values that the job's compensation refers to, by path. They are saved before the process's values change.
    var pins: CeleryMap?
    /// The calls of the latest compensations that timed out. They may still succeed.
    var lapsedUndos: [Int] = []
    /// Whether the `undo` task of a subprocess step has run, so that only the subprocess is left to compensate.
    var isHalfUndone = false

    package init() {}

    /// Whether an attempt or a compensation is under way.
    package var isActive: Bool { status == .running || status == .undoing }

    /// Whether the job's compensation has begun and not succeeded.
    var isBeingCompensated: Bool { status == .undoing || status == .undoResting }

    /// Whether the process's values have changed since the job's last attempt, which is when a job gets its pins.
    var usesOutdatedValues: Bool { pins != nil }

    /// Whether an item stays as it is when its step starts again.
    var isKept: Bool { status == .done || status == .running }

    /// Whether the job has a timeout, a timer or a retry at or before this time.
    func isDue(by time: Int) -> Bool {
        guard let due else { return false }
        return due <= time
    }

    /// Whether the job may start only after this time.
    func isDelayed(at time: Int) -> Bool { (due ?? 0) > time }

    /// Whether an effect may be left, if its step has any.
    var needsUndoing: Bool {
        switch status {
        case .done, .undoing, .undoResting: true
        case .failed, .skipped, .pending, .resting: isDoubtful
        case .running, .undone: false
        }
    }

    /// The call whose report the job waits for.
    var awaitedCall: Int? {
        switch status {
        case .running: call
        case .undoing: undoCall
        default: nil
        }
    }
}

/// The progress of a step. A step with `each` also has a job for each item.
package struct StepState: Sendable, Hashable {
    package var job = JobState()
    package var items = ItemStates()
    /// The list of `each`, as it was when the step began.
    var list: KeptValue?
    /// The result of the previous round, if this is the last step of a loop.
    var previous: KeptValue?

    package init() {}

    /// What the step returned. For a step with `each`, it is the list of the items' results.
    package var result: CeleryValue {
        items.isEmpty || !job.result.isNull ? job.result : .array(items.map(\.result))
    }
}

/// A value in the state, or the ID of the artifact that holds it.
enum KeptValue: Sendable, Hashable {
    case value(CeleryValue)
    case artifact(String)

    /// The value that an event carries.
    init(_ event: ProcessEvent) { self = event.artifact.map(Self.artifact) ?? .value(event.value ?? .null) }

    var artifact: String? { if case .artifact(let id) = self { id } else { nil } }
}
