import CeleryProtocol

/// Decides whether a task may start now.
///
/// A gate records what it acquires in `run.holds`, before it asks for it. It never releases anything, and never moves
/// or acknowledges the message: it returns a verdict, and `VerdictHandler` carries that out.
protocol Gate: Sendable {
    /// Whether `check` has anything to do for this run. It is called for every task, so it must be cheap.
    func applies(to run: TaskRun) -> Bool

    /// Decides whether the run may continue to the next gate.
    ///
    /// - Throws: Any error. A final one ends the message, and after any other it is checked again. See `ErrorKind`.
    func check(_ run: TaskRun) async throws -> Verdict
}

/// What gates have done for a delivery. It stays with the delivery while that waits in this worker.
struct GateRecord: Sendable, Equatable {
    /// Whether the message has passed `DebounceGate` before it had a slot.
    var isDebounced = false
    /// The burst that the message has joined in this worker. Its copies carry it in a header.
    var membership: DebounceGate.Membership?
    var hasClaimedToken = false
    /// Whether a copy of the message may still reach the broker. See `MessageTokens.takeBack`.
    var mayHaveCopy = false
    /// The name that a message without a token had in an earlier delivery, or has been given by this worker.
    var assignedName: String?
    /// Whether monitors were notified of the message when it began to wait.
    var isAnnounced = false
}

/// A gate's decision about a message.
enum Verdict: Sendable {
    case pass
    /// The message comes back later.
    case wait(Wait)
    /// The task ends without running.
    case refuse(Admission.Refusal)
    /// The message is a copy of one that has ended or is running elsewhere.
    case discard
    /// The message is no longer this worker's.
    case abandon

    /// Where a message waits, and for how long.
    enum Wait: Sendable {
        /// The message waits briefly in this worker's memory.
        case here(Duration)
        /// The message waits in a delay queue.
        case inBroker(Duration)
        /// The message waits until its ETA.
        case until(Timestamp)
        /// The message waits until its line has a turn. If a permit was denied, the message was first in its line, and
        /// stays first.
        case inLine(Needs, Scheduler.Refusal? = nil)
    }

    var isPass: Bool { if case .pass = self { true } else { false } }
}
