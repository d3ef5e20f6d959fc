import CeleryProtocol
import ChardClient
import ChardIO
import OrderedCollections
import Synchronization

/// One start of a task: from its admission until it is settled.
package final class TaskRun: Sendable {
    /// Why a running task was told to stop.
    package enum Stop: Sendable, Hashable {
        case softTimeLimit
        case hardTimeLimit
        case shutdown
        /// By `revoke(terminate=True)`, with the signal for a run that has a process of its own.
        case terminated(signal: Int32)
        case connectionLost
        case leaseLost
    }

    package struct State {
        /// Set by whoever settles the run; what comes later is too late.
        var isSettled = false
        /// Which start of the task this is, where that was counted.
        var starts = 1
        /// Whether a state was stored under the task's id, so that the result is no longer the first.
        package var hasStoredState = false
        /// Whether it has returned its slot while its code runs.
        var hasLentSlot = false
        /// Whether this start was taken off the count.
        var isUncounted = false
        /// Whether an earlier message has finished under its task ID.
        var isIDReused = false
        var hasTakenReceipt = false
        var passed = GateRecord()
        /// Whether its early acknowledgement is sent or on its way.
        var isAcknowledged = false
        /// Whether it has expired while it waited for the confirmation of its early acknowledgement.
        var hasExpired = false
        /// Whether `passed.assignedName` is recorded for a redelivery.
        var isNameRecorded = false
        /// Whether its message will not run again. Set at the end of its settlement.
        var isFinal = false
        var cleanups: [Cleanup] = []
        /// See `Runs.waitForCode`.
        var isCodeAwaited = true
        var codeWaiter: CheckedContinuation<Void, Never>?
        var stop: Stop?
        var handle: Task<Void, Never>?
        /// Result tuples of the tasks that this one sent.
        package var children: [CeleryValue] = []
        /// The process that the body runs in, when it is not this one.
        var process: (any RunProcess)?
        /// What a Python task has used, and the process that it ran in.
        var measurement: RunMeasurement?
        var child: Int32?
        /// See `TaskContext.runValue`.
        var attachments: Attachments?
        /// Nil when nothing is traced.
        var span: RunSpan?
        private var outOfLine = OutOfLine<RareState>()

        package var rare: RareState {
            get { outOfLine.fields }
            _modify { yield &outOfLine.fields }
        }
    }

    package struct RareState: RareFields {
        /// The name of its record in the `RunRecordStore`, until an item of the outbox ends that record.
        var recordName: String?
        /// Identifies this start in the count; nil if it was not counted.
        var startToken: String?
        /// The queue that counts its starts, where there is no Redis.
        var startQueue: StartQueue?
        /// Its token and its charge, which go back if a later gate stops it.
        var permit: Permit?
        /// Other arguments for the next try; nil for the same.
        package var retryArguments: CeleryMap?
        /// More headers for the next try.
        package var retryHeaders = CeleryMap()
        /// Where a Python task was at its hard time limit. It is empty while that is being found out.
        var stackAtLimit: TaskStack?
        /// What its program said last, for the traceback.
        var lastErrors: [String] = []
        /// Counts the run's writes to sessions.
        var writes = WriteNumbers()
        /// Identifies these writes; nil before the first.
        var stateWriter: String?
        /// The documents whose write logs have them, by key.
        var writtenDocuments: [String: WrittenDocument] = [:]
    }

    package let delivery: Delivery
    package let message: TaskMessage
    package let known: KnownTask
    /// Whether the task may have run before: the broker has delivered the message before, or a sender has sent it again.
    let isRepeat: Bool
    /// Nil unless flow control applies to it.
    let holds: Holds?
    /// When the body began, in nanoseconds of `MonotonicTime`; 0 while the run still asks whether it may.
    private let began: Atomic<Int64>
    package let state = Mutex(State())
    /// Lines of its log that monitors were told of.
    let linesTold = Atomic<Int>(0)
    /// Whether a checkpoint may be stored under the task's id.
    let hasCheckpoint = Atomic<Bool>(false)
    /// The place in the list of running tasks.
    let slot = Atomic<Int>(-1)
    /// Grows with each run that begins.
    let number = Atomic<Int>(0)

    init(delivery: Delivery, message: TaskMessage, known: KnownTask, holds: Holds? = nil) {
        self.holds = holds
        self.delivery = delivery
        self.message = message
        self.known = known
        isRepeat = message.deliveryInfo.redelivered || message.isAgain
        began = Atomic(isRepeat || delivery.hold != nil ? 0 : MonotonicTime.now.nanoseconds)
    }

    /// The body of a repeat, or of a task with a lease, begins.
    func begin() { began.store(MonotonicTime.now.nanoseconds, ordering: .relaxed) }

    /// The body has not begun yet: it waits for a process.
    func pause() { began.store(0, ordering: .relaxed) }

    /// Counts its time again, after a pause that began when it had run for this many nanoseconds.
    func resume(elapsed: Int64) { began.store(MonotonicTime.now.nanoseconds - elapsed, ordering: .relaxed) }

    /// Nanoseconds since the body began; 0 before.
    package func elapsed(at now: MonotonicTime) -> Int64 {
        let began = began.load(ordering: .relaxed)
        return began == 0 ? 0 : now.nanoseconds - began
    }

    package var softTimeLimit: Duration? { Self.limit(message.softTimeLimit) ?? known.rules.softTimeLimit }
    package var hardTimeLimit: Duration? { Self.limit(message.hardTimeLimit) ?? known.rules.hardTimeLimit }

    /// A limit of a message, in seconds; none when it is no positive number, and at most thirty years.
    private static func limit(_ seconds: Double?) -> Duration? {
        guard let seconds, seconds > 0 else { return nil }
        return .seconds(min(seconds, 1e9))
    }

    var ignoresResult: Bool { message.ignoreResult ?? known.rules.ignoreResult }

    /// Claims the right to settle the run; true for the first only.
    func claimSettlement() -> Bool {
        state.withLock { state in
            defer { state.isSettled = true }
            return !state.isSettled
        }
    }

    /// The run has suspended; from here on it can be cancelled.
    package func belongs(to handle: Task<Void, Never>) {
        let isStopped = state.withLock { state in
            if !state.isSettled { state.handle = handle }
            return state.stop != nil
        }
        if isStopped { handle.cancel() }
    }

    /// Cancels the run's task; a body that does not suspend learns of it by `TaskContext.isCancelled`.
    package func stop(_ reason: Stop) {
        let handle = state.withLock { state in
            if state.stop == nil { state.stop = reason }
            return state.handle
        }
        handle?.cancel()
        if reason == .shutdown { stopWaitingForCode() }
    }
}
