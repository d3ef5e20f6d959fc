import ChardAMQP

/// The state of a short-lived consumer that replaces `basic.get`: which fetches it serves, and when it ends.
///
/// AMQP does not report that a consumer has found its queue empty, and a quorum queue requeues a message that is
/// still on its way when the consumer is cancelled. So the queue is counted before and after the consumer starts, and
/// it is considered empty after two consecutive counts of zero.
struct FetchConsumer {
    /// What the owner of the consumer must do next.
    enum Step: Equatable {
        case wait
        /// A message is on its way, unless another worker has taken it. Count again if it does not arrive soon.
        case countLater
        case cancel
    }

    /// The number of counts after which the fetches get a new consumer, because a delivery can be lost with its node.
    static let maxCounts = 50

    /// The fetches that have no message yet, oldest first.
    private(set) var waiting: ArraySlice<UInt32>
    /// Whether the queue had no message left for the waiting fetches.
    private(set) var isQueueEmpty = false
    private var isCancelled = false
    private var counts = 0
    private var hadMessages = false

    init(for fetches: ArraySlice<UInt32>) { waiting = fetches }

    /// Handles the reply to a passive declaration. The first reply is from before the consumer started.
    mutating func counted(_ status: QueueStatus) -> Step {
        counts += 1
        guard counts > 1 else {
            hadMessages = status.messages > 0
            return .wait
        }

        // A quorum queue whose leader does not reply is reported as empty, but then also without this consumer.
        isQueueEmpty = status.messages == 0 && status.consumers > 0
        let wasEmpty = !hadMessages
        hadMessages = !isQueueEmpty
        if (isQueueEmpty && wasEmpty) || counts >= Self.maxCounts { return cancel() }
        return isCancelled ? .wait : .countLater
    }

    /// Handles a delivery, and returns the fetch that it serves.
    ///
    /// The first delivery ends the consumer, because its acknowledgement would bring another message. A queue sends all
    /// that it has for a new consumer at once.
    mutating func delivered() -> (fetch: UInt32?, step: Step) { (waiting.popFirst(), cancel()) }

    /// Returns `cancel` on the first call, and `wait` afterwards.
    mutating func cancel() -> Step { exchange(&isCancelled, with: true) ? .wait : .cancel }
}
