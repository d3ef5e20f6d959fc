import CeleryProtocol
import OrderedCollections

/// Where a process stands: what its events have made of it.
package struct ProcessState: Sendable, Hashable {
    package enum Status: String, Sendable, Hashable, CaseIterable {
        /// Waits for its turn among those of its project.
        case queued
        case running
        case undoing
        /// Somebody must decide.
        case stuck
        case completed, failed, cancelled
        /// It had completed, and was undone with the process that it was a part of.
        case undone

        package var isOver: Bool { [.completed, .failed, .cancelled, .undone].contains(self) }
    }

    /// The call of another process that waits for this one.
    package struct Parent: Sendable, Hashable {
        package var process: String
        package var call: Int

        package init(process: String, call: Int) { (self.process, self.call) = (process, call) }
    }

    package var status = Status.queued
    package var input = CeleryMap()
    /// Where the input is kept instead, when it is large; and the output.
    package var inputArtifact: String?
    package var outputArtifact: String?
    package var parent: Parent?
    /// Whether the parent waits for its undoing.
    package var isClaimed = false
    /// Only those of which anything has been heard.
    package var steps: OrderedDictionary<String, StepState> = [:]
    /// Signals that came before anybody waited for them.
    package var signals: OrderedDictionary<String, [CeleryValue]> = [:]
    /// How many calls and ends there were.
    package var calls = 0
    package var ends = 0
    /// Milliseconds since 1970.
    package var started = 0
    package var ended: Int?
    /// Why it fails, or is stuck.
    package var reason: String?
    package var output = CeleryValue.null
    /// What it becomes when all is undone; nil: nothing is being undone.
    package var outcome: Status?

    package init() {}

    /// When something happens by itself; nil: only when something is heard.
    package var due: Int? {
        guard !status.isOver, status != .queued else { return nil }
        let mayBegin = status != .stuck || outcome != nil
        var due = Int.max
        for step in steps.values {
            if let time = step.job.due, mayBegin || step.job.isActive { due = min(due, time) }
            for item in step.items { if let time = item.due, mayBegin || item.isActive { due = min(due, time) } }
        }
        return due == .max ? nil : due
    }

    package subscript(job: Job) -> JobState {
        get {
            guard let step = steps[job.step] else { return JobState() }
            guard let item = job.item else { return step.job }
            return step.items.indices.contains(item) ? step.items[item] : JobState()
        }
        set {
            guard let item = job.item else {
                steps[job.step, default: StepState()].job = newValue
                return
            }
            if steps[job.step]?.items.indices.contains(item) == true { steps[job.step]?.items[item] = newValue }
        }
    }

    /// The job that a report is about; nil when it is over, or was begun anew since.
    package func job(ofCall call: Int) -> Job? {
        for (name, step) in steps {
            if step.job.isCalled(call) { return Job(name) }
            if let item = step.items.firstIndex(where: { $0.isCalled(call) }) { return Job(name, item: item) }
        }
        return nil
    }
}

extension JobState {
    fileprivate func isCalled(_ call: Int) -> Bool {
        status == .running && self.call == call || status == .undoing && undoCall == call
    }
}
