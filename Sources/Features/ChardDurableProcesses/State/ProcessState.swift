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
        /// The depth of the subprocess.
        package var depth: Int

        package init(process: String, call: Int, depth: Int = 1) {
            (self.process, self.call, self.depth) = (process, call, depth)
        }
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

    package var errorType: String?
    /// What it becomes after the steps of `finally`; nil: they are not running.
    package var ending: Status?
    /// The status that it returns to after handling a late success.
    package var reopenedFrom: Status?
    /// When the whole process times out.
    package var deadline: Int?
    package var formers = FormerJobs()
    var unsettled = UnsettledCalls()
    /// Why it ends as it does. `reason` has this again when it is no longer stuck.
    var cause: String?
    /// The IDs of the latest signals.
    var signalIDs: [String] = []
    /// The parent's other calls that wait for this process's compensation.
    var earlierClaims: [Int] = []

    package init() {}

    /// How many processes are above this one.
    package var depth: Int { parent?.depth ?? 0 }

    /// The number of its jobs.
    package var size: Int { steps.values.reduce(formers.count) { $0 + 1 + $1.items.count } }

    /// When something happens without a report; nil: never.
    package var due: Int? {
        guard !status.isOver else { return nil }
        var due = min(deadline ?? .max, formers.due)
        let mayBegin = status == .running || outcome != nil
        for step in steps.values {
            if let time = step.job.due, mayBegin || step.job.isActive { due = min(due, time) }
            due = min(due, step.items.summary.timeout, mayBegin ? step.items.summary.restart : .max)
        }
        return due == .max ? nil : due
    }

    package subscript(job: Job) -> JobState {
        get {
            if let former = job.former { return formers[former]?.state ?? JobState() }
            guard let step = steps[job.step] else { return JobState() }
            guard let item = job.item else { return step.job }
            return step.items.indices.contains(item) ? step.items[item] : JobState()
        }
        set {
            if let former = job.former {
                formers[former]?.state = newValue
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
        return formers.current.first { self[$0].awaitedCall == call }
    }

    /// The calls without a report. For those that are late, the process has stopped waiting.
    package var openCalls: [(call: Int, isLate: Bool)] {
        let jobs = steps.keys.flatMap(jobs(of:)) + formers.current
        return jobs.compactMap { self[$0].awaitedCall }.map { ($0, false) }
            + unsettled.all.filter(\.attempt.isInDoubt).map { ($0.call, true) }
    }

    /// The step's items, or the step itself if it has none.
    func jobs(of step: String) -> [Job] {
        guard let items = steps[step]?.items, !items.isEmpty else { return [Job(step)] }
        return items.indices.map { Job(step, item: $0) }
    }
}
