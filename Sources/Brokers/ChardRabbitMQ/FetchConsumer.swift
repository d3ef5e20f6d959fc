import ChardAMQP

/// Decides when a consumer that stands in for `basic.get` ends, and which fetches it answers.
///
/// AMQP does not report that a consumer has found its queue empty, and a quorum queue requeues a message that is
/// still on its way when the consumer is cancelled. So the queue is counted before and after the consumer starts, and
/// it is empty if two counts in a row say so.
struct FetchConsumer {
    enum Step: Equatable {
        case wait
        /// A message is on its way, unless another worker has taken it. Count again if it does not arrive soon.
        case countLater
        case cancel
    }

    /// A delivery can be lost with its node. The fetches then get a new consumer.
    static let mostCounts = 50

    /// The fetches that have no message yet, oldest first.
    private(set) var waiting: ArraySlice<UInt32>
    /// Whether the queue had no message left for them.
    private(set) var isQueueEmpty = false
    private var isCancelled = false
    private var counts = 0
    private var hadMessages = false

    init(for fetches: ArraySlice<UInt32>) { waiting = fetches }

    /// Takes a reply to a passive declaration. The first one is from before the consumer has started.
    mutating func counted(_ status: QueueStatus) -> Step {
        counts += 1
        guard counts > 1 else {
            hadMessages = status.messages > 0
            return .wait
        }
        // A quorum queue whose leader does not reply is reported as empty, but then also without this consumer.
        isQueueEmpty = status.messages == 0 && status.consumers > 0
        defer { hadMessages = !isQueueEmpty }
        if isQueueEmpty && !hadMessages || counts >= Self.mostCounts { return cancel() }
        return isCancelled ? .wait : .countLater
    }

    /// Returns the fetch that a delivery answers.
    ///
    /// The first delivery ends the consumer, because its acknowledgement would bring another message. A queue sends all
    /// that it has for a new consumer at once.
    mutating func delivered() -> (fetch: UInt32?, step: Step) { (waiting.popFirst(), cancel()) }

    mutating func cancel() -> Step { exchange(&isCancelled, with: true) ? .wait : .cancel }
}
