/// The connection of a ``BrokerSession``. Only the session's thread uses it.
///
/// A *channel* is a group of consumers or subscriptions that fails as a whole and leaves the others running. The caller
/// numbers its channels from ``BrokerChannel/first``. An error that does not end the connection closes its channel.
package protocol BrokerConnection: ConsumerConnection, BroadcastConnection {
    var url: BrokerURL { get }
    /// The product and its version, such as `RabbitMQ 4.0.5`.
    var server: String { get }
    /// The seconds between heartbeats, or 0 for none. Heartbeats are sent only while the reactor runs the session.
    var heartbeat: Int { get }
    /// Whether something has been received and not yet passed to the delegate.
    var hasInput: Bool { get }
    /// See ``BrokerSessionDelegate/sessionWasInterrupted(_:)``.
    var isInterrupted: Bool { get }

    func openChannel(_ channel: UInt16) throws(BrokerError)
    /// Closes a channel. Its unacknowledged deliveries return to their positions in the queue atomically.
    func closeChannel(_ channel: UInt16)

    /// Operates on queues without affecting the caller's channels. `body` must not take or publish messages.
    func withQueues<Value>(_ body: (any QueueAccess) throws(BrokerError) -> Value) throws(BrokerError) -> Value
}

extension BrokerConnection {
    package var isInterrupted: Bool { false }
}

/// The numbering of a ``BrokerConnection``'s channels.
package enum BrokerChannel {
    /// The lowest channel that callers may use. Lower numbers belong to the broker's implementation.
    package static let first: UInt16 = 10
}

/// Consumes task queues. Delivery tags count from 1 on each opening of a channel, without gaps.
package protocol ConsumerConnection: AnyObject {
    /// Declares what a worker needs besides its queues. Call it first.
    func prepare(for worker: ConsumerSetup) throws(BrokerError)
    /// Declares a queue that the worker will consume. Throws `notFound` if it exists but is unavailable.
    func prepare(_ queue: QueueSettings) throws(BrokerError)

    /// Limits the unacknowledged deliveries of each consumer that starts on the channel afterwards. 0 for no limit.
    func limitPrefetch(_ count: UInt16, channel: UInt16) throws(BrokerError)
    /// Sets a second limit, for the consumers of all queues that this was called for. Call it before the channel's
    /// first delivery. A broker may ignore it where Celery's worker has no such limit either.
    func sharePrefetch(_ count: UInt16, of queue: String, channel: UInt16) throws(BrokerError)
    /// Stops or resumes deliveries to the consumers that share a prefetch. Only Redis needs this, for kombu's queue
    /// order.
    func setSharedPrefetch(isClosed: Bool)
    func consume(_ queue: String, consumerTag: String, channel: UInt16) throws(BrokerError)
    /// Receives the queue's delayed messages ahead of its backlog.
    ///
    /// - Returns: Whether a consumer was started. None is needed if the broker delivers delayed messages first anyway,
    ///   or has never delayed a message of the queue.
    func consumeDelayed(of queue: String, consumerTag: String, channel: UInt16) throws(BrokerError) -> Bool
    /// Requests the first message of a queue, which must exist. It does not count against the prefetch.
    ///
    /// The reply is a delivery or the event `fetchedNothing`, unless the channel closes or the session is interrupted.
    /// It may change the limit for later consumers of the channel.
    func fetch(from queue: String, id: UInt32, channel: UInt16) throws(BrokerError)
    /// Cancels a consumer. Deliveries that are already in flight may still arrive.
    func cancelConsumer(_ consumerTag: String, channel: UInt16) throws(BrokerError)

    /// Runs `body`, in which restarting or cancelling a consumer need not wait for the broker's reply.
    ///
    /// A slow broker then cannot make the connection time out. If the broker rejects a change, the channel closes
    /// later.
    func withoutWaiting(_ body: () throws(BrokerError) -> Void) throws(BrokerError)
    /// Calls `done` when other connections no longer count the consumers that were cancelled outside `withoutWaiting`,
    /// or when the connection is lost. An interruption postpones it.
    func afterCancellations(_ done: @escaping @Sendable () -> Void)

    /// Acknowledges a delivery with the next flush.
    ///
    /// - Parameter multiple: Whether to acknowledge all earlier unsettled deliveries of the channel too.
    func acknowledge(_ tag: UInt64, multiple: Bool, channel: UInt16)
    func flushAcknowledgements() throws(BrokerError)
    /// Requeues a delivery that has not been started.
    func requeue(_ tag: UInt64, channel: UInt16) throws(BrokerError)
    /// Rejects a delivery that has failed.
    func reject(_ tag: UInt64, requeue: Bool, channel: UInt16) throws(BrokerError)
    /// Requests the event `pong`, which shows that the broker has handled all earlier acks and nacks on the channel.
    func ping(channel: UInt16) throws(BrokerError)
}

extension ConsumerConnection {
    package func setSharedPrefetch(isClosed: Bool) {}
    package func withoutWaiting(_ body: () throws(BrokerError) -> Void) throws(BrokerError) { try body() }
    package func afterCancellations(_ done: @escaping @Sendable () -> Void) { done() }
}

/// The connection of a broker with `leases`, where a lost acknowledgement would repeat tasks long after they have run.
package protocol ConfirmingConnection: ConsumerConnection {
    /// Acknowledges a delivery whose task starts with the event `mayStart`. Takes effect with the next flush.
    ///
    /// If the channel or the session ends before that event, the message is delivered again.
    ///
    /// - Parameter record: The name under which the broker keeps the message for ``ConsumerSetup/runHolder``.
    func acknowledgeBeforeStart(_ tag: UInt64, channel: UInt16, record: String?)
    /// Deletes such records soon, unless the session ends first.
    func deleteRecords(_ names: [String])
}

/// What a connection needs from its worker for ``ConsumerConnection/prepare(for:)``.
package struct ConsumerSetup: Sendable {
    /// The queues of all partitions, including those of other workers.
    package var partitions: [QueueSettings] = []
    /// Whether the worker is shutting down, in which case background work must stop.
    package var isStopping: @Sendable () -> Bool = { false }
    /// Reports an error that the worker can continue with.
    package var report: @Sendable (_ attempt: String, BrokerError) -> Void = { _, _ in }
    /// The owner of the records that a ``ConfirmingConnection`` writes.
    package var runHolder: RunHolder?

    package init() {}
}

/// Carries remote control and events. Nothing is acknowledged, or kept for a subscriber that is absent.
package protocol BroadcastConnection: AnyObject {
    func declare(_ exchange: Exchange, channel: UInt16) throws(BrokerError)

    /// Subscribes until the channel closes. Throws `inUse` if another connection has a subscription of that name.
    func subscribe(_ subscription: Subscription, channel: UInt16) throws(BrokerError)
    /// Adds or removes one routing key of a subscription.
    func listen(_ isListening: Bool, to key: String, in subscription: Subscription, channel: UInt16) throws(BrokerError)

    /// Publishes without a confirm.
    func send(_ message: BrokerMessage, channel: UInt16) throws(BrokerError)
    /// Returns the ID that the event `confirmed` will have.
    func sendConfirmed(_ message: BrokerMessage) throws(BrokerError) -> UInt64
}
