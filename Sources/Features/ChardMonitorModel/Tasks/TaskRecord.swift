import CeleryProtocol
import ChardDurableProcesses
import ProcessEngine

/// A task as the events tell it: the fields of Flower's and Celery's `Task` (`celery/events/state.py`).
///
/// Times are seconds since 1970, UTC. Texts are Python's reprs, as the workers send them, cut at
/// `HistorySettings.maxText` bytes.
package struct TaskRecord: Sendable, Hashable {
    package var id: String
    /// Nil while only a later event of it was seen.
    package var name: String?
    /// Celery's name: PENDING (sent), RECEIVED, STARTED, SUCCESS, FAILURE, RETRY, REVOKED, REJECTED.
    package var state: String
    package var worker: String?
    /// Who sent it, when it told.
    package var client: String?
    /// Where it waits or waited: told by its sender or by Chard's worker, else by what its worker consumes and the route.
    package var queue: String?
    /// Whether an event has told the queue.
    package var isQueueTold = false
    package var exchange: String?
    package var routingKey: String?
    package var args: String?
    package var kwargs: String?
    package var result: String?
    package var exception: String?
    package var traceback: String?
    package var rootID: String?
    package var parentID: String?
    /// The group that it is one of; the id and the task's name of what follows when all of that have ended.
    package var groupID: String?
    package var chordID: String?
    package var chordTask: String?
    /// What all tasks of its workflow have in common, where that is not their root.
    package var workflow: String?
    package var retries = 0
    package var eta: String?
    package var expires: String?
    /// The value of `tenant_id` in its arguments.
    package var tenant: String?
    /// The trace that shows its last run, as its worker told.
    package var traceID: String?
    package var sent: Double?
    package var received: Double?
    package var started: Double?
    package var succeeded: Double?
    package var failed: Double?
    package var retried: Double?
    package var revoked: Double?
    package var rejected: Double?
    /// Seconds, as the worker measured.
    package var runtime: Double?
    /// What its last run used. Nil while it runs, and if its worker does not measure.
    package var usage: RunUsage?
    /// Seconds that its last attempt waited, including the time in the broker. Nil if only `waitInWorker` is known.
    package var queueTime: Double?
    /// The `retries` of the attempt that `sent` belongs to. Nil if that time cannot be compared with the start.
    package var sentAttempt: Int?
    package var clock = 0
    /// Of its newest event.
    package var timestamp: Double
    /// It is no longer known to be where its last event left it, so its outcome is unknown.
    package var isOrphaned = false {
        didSet { if !isOrphaned { lost = nil } }
    }
    /// When the monitor found that it had died with its worker, and that nothing will run it again. It is orphaned too.
    package var lost: Double?
    /// Its FAILURE is that of an earlier task of its workflow. Never set for tasks in the history.
    package var neverRan = false

    /// The id by which its workflow is found.
    package var workflowID: String { workflow ?? rootID ?? id }

    /// Celery's `READY_STATES`, and REJECTED.
    package var isEnded: Bool { ["SUCCESS", "FAILURE", "REVOKED", "REJECTED"].contains(state) }

    /// Whether the queue is that of the task rather than a guess. Before `isQueueTold` was kept, only senders told it.
    package var knowsQueue: Bool {
        queue != nil && (isQueueTold || sent != nil || exchange != nil || routingKey != nil)
    }

    /// Its state in the counts of a workflow.
    package var countedState: String { isOrphaned ? "UNKNOWN" : state }

    /// Whether some of its arguments are redacted, or they are unknown.
    package var mayHaveSecrets: Bool {
        args ?? kwargs == nil ? received == nil : [args, kwargs].contains { $0?.contains(Redaction.mark) == true }
    }

    package var ended: Double? { [succeeded, failed, revoked, rejected].compactMap { $0 }.max() }
}

/// One event of a task's timeline.
package struct TaskMoment: Sendable, Hashable {
    /// `task-received`, …
    package var type: String
    package var time: Double
    package var worker: String?
    /// What the event tells beside: attempt, exception, signal.
    package var text: String?

    package init(type: String, time: Double, worker: String?, text: String? = nil) {
        (self.type, self.time, self.worker, self.text) = (type, time, worker, text)
    }

    /// The type of a moment whose text is `TaskProgress.json`. A task keeps only its newest.
    package static let progress = "progress"
    /// The type of a moment whose text is the real name of a task that was sent with `shadow`, or empty.
    package static let realName = "real-name"
    /// The text of an outcome that no worker has reported.
    package static let fromBackend = "according to the result backend"
}

extension TaskRecord {
    /// Whether its IDs look like those that a durable process gives a task. `rootID` is then the process.
    package var isProcessStep: Bool {
        guard let rootID, rootID != id, ProcessID.isUUID(rootID), ProcessID.isUUID(id) else { return false }
        // A Python task that retries itself becomes its own parent.
        return Array(id.utf8)[14] == UInt8(ascii: "5") && (parentID == nil || parentID == id)
    }

    /// The tasks whose ID is that of a durable process.
    package static let processTasks = ["chard.process.start", "chard.process.run", "chard.process.end"]

    package var standsForProcess: Bool { name.map(Self.processTasks.contains) ?? false }

    /// It has ended and then started again under the same ID, for example from a dead letter. Its state does not show
    /// that, because final states take precedence.
    package var isRunningAgain: Bool {
        guard let ended else { return false }
        // Another host may have received it, and clocks differ.
        return started ?? 0 > ended || received ?? 0 > ended + 5
    }
}
