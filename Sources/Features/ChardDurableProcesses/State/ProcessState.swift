import CeleryProtocol
import OrderedCollections

/// The state of a process, which results from its events.
package struct ProcessState: Sendable, Hashable {
    package enum Status: String, Sendable, Hashable, CaseIterable {
        /// The process waits for room in its project's quota.
        case queued
        case running
        /// The process is being compensated.
        case undoing
        /// An operator must decide.
        case stuck
        case completed, failed, cancelled
        /// The process had completed, and was compensated with its parent.
        case undone

        package var isOver: Bool { [.completed, .failed, .cancelled, .undone].contains(self) }
    }

    /// The call of another process that waits for this one.
    package struct Parent: Sendable, Hashable {
        package var process: String
        package var call: Int
        /// The depth of the subprocess.
        package var depth: Int

        package init(process: String, call: Int, depth: Int = 1) {
            self.process = process
            self.call = call
            self.depth = depth
        }
    }

    package var status = Status.queued
    package var input = CeleryMap()
    /// The artifacts that hold a large input or output.
    package var inputArtifact: String?
    package var outputArtifact: String?
    package var parent: Parent?
    /// Whether the parent waits for this process's compensation.
    package var isClaimed = false
    /// The progress of each step that has events.
    package var steps: OrderedDictionary<String, StepState> = [:]
    /// Signals that arrived before a step waited for them.
    package var signals: OrderedDictionary<String, [CeleryValue]> = [:]
    /// The number of calls and of ended jobs so far.
    package var calls = 0
    package var ends = 0
    /// When the process started and ended, in milliseconds since 1970.
    package var started = 0
    package var ended: Int?
    /// Why the process fails, or is stuck.
    package var reason: String?
    package var output = CeleryValue.null
    /// The status after compensation, or nil if the process is not being compensated.
    package var outcome: Status?

    package var errorType: ErrorType?
    /// The status after the steps of `finally`, or nil if they are not running.
    package var ending: Status?
    /// The status that the process returns to after handling a late success.
    package var reopenedFrom: Status?
    /// When the whole process times out.
    package var deadline: Int?
    /// Earlier attempts and rounds whose effects may have to be compensated.
    package var formerJobs = FormerJobs()
    /// The attempts that have not succeeded, but whose success may still be reported.
    var unsettled = UnsettledCalls()
    /// Why the process ends as it does. It restores `reason` when the process is no longer stuck.
    var cause: String?
    /// The IDs of the latest signals, by which repeated signals are ignored.
    var signalIDs: [String] = []
    /// The parent's other calls that wait for this process's compensation.
    var earlierClaims: [Int] = []

    package init() {}

    /// The number of processes above this one.
    package var depth: Int { parent?.depth ?? 0 }

    /// The number of jobs, including items and former jobs.
    package var size: Int { steps.values.reduce(formerJobs.count) { $0 + 1 + $1.items.count } }

    /// The time of the next timer, timeout or retry, if any.
    package var due: Int? {
        guard !status.isOver else { return nil }
        var due = min(deadline ?? .max, formerJobs.due)
        let mayBegin = status == .running || isBeingCompensated
        for step in steps.values {
            if let time = step.job.due, mayBegin || step.job.isActive { due = min(due, time) }
            due = min(due, step.items.summary.timeout, mayBegin ? step.items.summary.restart : .max)
        }
        return due == .max ? nil : due
    }

    /// The state of a step, an item or a former job. One that has no events is pending.
    package subscript(job: Job) -> JobState {
        get {
            if let former = job.former { return formerJobs[former]?.state ?? JobState() }
            guard let step = steps[job.step] else { return JobState() }
            guard let item = job.item else { return step.job }
            return step.items.indices.contains(item) ? step.items[item] : JobState()
        }
        set {
            if let former = job.former {
                formerJobs[former]?.state = newValue
            } else if let item = job.item {
                if steps[job.step]?.items.indices.contains(item) == true { steps[job.step]?.items[item] = newValue }
            } else {
                steps[job.step, default: StepState()].job = newValue
            }
        }
    }

    /// The job that waits for a call's report.
    package func job(ofCall call: Int) -> Job? {
        for (name, step) in steps {
            if step.items.isEmpty, step.job.awaitedCall == call { return Job(name) }
            let items = step.items.search(limit: 1) { $0.firstCall <= call && call <= $0.lastCall }
            if let item = items.first { return Job(name, item: item) }
        }
        return formerJobs.activeKeys.first { self[$0].awaitedCall == call }
    }

    /// The calls without a report. For those that are late, the process has stopped waiting.
    package var openCalls: [(call: Int, isLate: Bool)] {
        let jobs = steps.keys.flatMap(jobs(of:)) + formerJobs.activeKeys
        let awaited = jobs.compactMap { self[$0].awaitedCall }
        let inDoubt = unsettled.all.filter(\.attempt.isInDoubt).map(\.call)
        return awaited.map { (call: $0, isLate: false) } + inDoubt.map { (call: $0, isLate: true) }
    }

    /// The step's items, or the step itself if it has none.
    func jobs(of step: String) -> [Job] {
        guard let items = steps[step]?.items, !items.isEmpty else { return [Job(step)] }
        return items.indices.map { Job(step, item: $0) }
    }
}
