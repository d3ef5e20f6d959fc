import CeleryProtocol

/// Decides whether a task may start now.
///
/// A gate records what it acquires in `run.holds`, before it asks for it. It never releases anything, and never moves or
/// acknowledges the message: it returns a verdict, and `VerdictHandler` carries that out.
protocol Gate: Sendable {
    /// Called for every task, so it must be cheap.
    func applies(to run: TaskRun) -> Bool

    /// - Throws: A store's error. The message is then checked again shortly.
    func check(_ run: TaskRun) async throws -> Verdict
}

/// What gates have done for a delivery. It stays with the delivery while that waits in this worker.
struct GateRecord: Sendable, Equatable {
    /// Whether it has passed `DebounceGate` before it had a slot.
    var isDebounced = false
    var hasClaimedToken = false
    /// For a message that came without a token: the name that it had before, or has been given here.
    var assignedName: String?
    /// Whether monitors were told of it when it began to wait.
    var isAnnounced = false
}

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

    enum Wait: Sendable {
        /// Briefly, in this worker's memory.
        case here(Duration)
        /// In a delay queue.
        case inBroker(Duration, headers: CeleryMap = [:])
        /// Until its own ETA.
        case until(Timestamp)
        /// Until its line has a turn. With a refusal, it was first and stays so.
        case inLine(Needs, Scheduler.Refusal? = nil)
    }

    var isPass: Bool { if case .pass = self { true } else { false } }
}
