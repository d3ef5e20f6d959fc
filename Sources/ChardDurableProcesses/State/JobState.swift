import CeleryProtocol

/// One step, or one item of a step that goes over a list.
package struct Job: Sendable, Hashable, CustomStringConvertible {
    package var step: String
    package var item: Int?

    package init(_ step: String, item: Int? = nil) { (self.step, self.item) = (step, item) }

    package var description: String { item.map { "\(step)[\($0)]" } ?? step }
}

/// How far a job is.
package struct JobState: Sendable, Hashable {
    package enum Status: String, Sendable, Hashable {
        case pending, running
        /// Waits for its next try.
        case resting
        case done, failed, skipped
        case undoing
        /// Waits until its undoing is tried again.
        case undoResting
        case undone
    }

    package var status = Status.pending
    /// The number of its last try among all calls of the process: only that one's report counts.
    package var call = 0
    /// Since it was last begun anew.
    package var tries = 0
    package var result = CeleryValue.null
    /// Where the result is kept instead, when it is large.
    package var artifact: String?
    package var error: String?
    /// Times are milliseconds since 1970.
    package var began: Int?
    package var ended: Int?
    /// When something happens by itself: its time is over, or it is tried again.
    package var due: Int?
    /// Its place among all that have ended: they are undone in reverse order.
    package var rank = 0
    /// Whether it failed and may have had an effect: nobody heard of its end.
    package var isDoubtful = false
    package var undoCall = 0
    package var undoTries = 0

    package init() {}

    /// Whether a report or a moment is waited for.
    package var isActive: Bool { status == .running || status == .undoing }
}

/// How far a step is; one that goes over a list has a job for each item, too.
package struct StepState: Sendable, Hashable {
    package var job = JobState()
    package var items: [JobState] = []

    package init() {}

    /// What the step returned: of a list, a list.
    package var result: CeleryValue {
        items.isEmpty || !job.result.isNull ? job.result : .array(items.map(\.result))
    }
}
