/// The connection of a ``BrokerSession``. Only the session's thread uses it.
///
/// A *channel* is a group of consumers or subscriptions that fails as a whole and leaves the others running. The caller
/// numbers its channels from ``BrokerChannel/first``. An error that does not end the connection closes its channel.
package protocol BrokerConnection: ConsumerConnection, BroadcastConnection {
    var url: BrokerURL { get }
    /// The product and its version, such as `RabbitMQ 4.0.5`.
    var server: String { get }
    /// Seconds between heartbeats, which are kept up only while the session takes turns. 0 for none.
    var heartbeat: Int { get }
    /// Whether something has been received and not yet passed to the delegate.
    var hasInput: Bool { get }
    /// See ``BrokerSessionDelegate/sessionWasInterrupted(_:)``.
    var isInterrupted: Bool { get }

    func openChannel(_ channel: UInt16) throws(BrokerError)
    /// Its unacknowledged deliveries return to their places in one step.
    func closeChannel(_ channel: UInt16)

    /// Operates on queues without affecting the caller's channels. `body` must not take or publish messages.
    func withQueues<Value>(_ body: (any QueueAccess) throws(BrokerError) -> Value) throws(BrokerError) -> Value
}

extension BrokerConnection {
    package var isInterrupted: Bool { false }
}

package enum BrokerChannel {
    /// Lower numbers belong to the implementation.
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
    /// Sets a second limit, for the consumers of all queues that this was called for. Call it before the channel's first
    /// delivery. A broker may ignore it where Celery's worker has no such limit either.
    func sharePrefetch(_ count: UInt16, of queue: String, channel: UInt16) throws(BrokerError)
    /// While it is closed, the consumers that share a prefetch get no messages. Only kombu's order on Redis needs that.
    func setSharedPrefetch(isClosed: Bool)
    func consume(_ queue: String, consumerTag: String, channel: UInt16) throws(BrokerError)
    /// Receives the queue's delayed messages ahead of its backlog. Returns whether that has started a consumer. It has not
    /// if the broker does this anyway, or has never delayed a message of the queue.
    func consumeDelayed(of queue: String, consumerTag: String, channel: UInt16) throws(BrokerError) -> Bool
    /// Requests the first message of a queue, which must exist. It does not count against the prefetch.
    ///
    /// The reply is a delivery or the event `fetchedNothing`, unless the channel closes or the session is interrupted.
    /// It may change the limit for later consumers of the channel.
    func fetch(from queue: String, id: UInt32, channel: UInt16) throws(BrokerError)
    /// Deliveries that were on their way may still arrive.
    func cancelConsumer(_ consumerTag: String, channel: UInt16) throws(BrokerError)

    /// Within `body`, changes of consumers that have run before may not wait for the broker. A slow broker then does not
    /// cost the connection, and a refusal closes the channel later.
    func withoutWaiting(_ body: () throws(BrokerError) -> Void) throws(BrokerError)
    /// Calls `done` when other connections no longer count the consumers that were cancelled outside `withoutWaiting`, or
    /// when the connection is lost. An interruption postpones it.
    func afterCancellations(_ done: @escaping @Sendable () -> Void)

    /// Takes effect with the next flush.
    ///
    /// - Parameter multiple: Whether it also covers all earlier deliveries of the channel that have no answer yet.
    func acknowledge(_ tag: UInt64, multiple: Bool, channel: UInt16)
    func flushAcknowledgements() throws(BrokerError)
    /// Requeues a delivery that has not been started.
    func requeue(_ tag: UInt64, channel: UInt16) throws(BrokerError)
    /// Answers a delivery that has failed.
    func reject(_ tag: UInt64, requeue: Bool, channel: UInt16) throws(BrokerError)
    /// Requests the event `pong`, which shows that the broker has handled all earlier answers on the channel.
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
    func acknowledgeBeforeStart(_ tag: UInt64, channel: UInt16)
}

package struct ConsumerSetup: Sendable {
    /// The queues of all partitions, including those of other workers.
    package var partitions: [QueueSettings] = []
    /// Ends background work.
    package var isStopping: @Sendable () -> Bool = { false }
    /// Reports an error that the worker can continue with.
    package var report: @Sendable (_ attempt: String, BrokerError) -> Void = { _, _ in }

    package init() {}
}

/// Carries remote control and events. Nothing is acknowledged, or kept for a subscriber that is absent.
package protocol BroadcastConnection: AnyObject {
    func declare(_ exchange: Exchange, channel: UInt16) throws(BrokerError)

    /// Lasts as long as the channel. Throws `inUse` if another connection has a subscription of that name.
    func subscribe(_ subscription: Subscription, channel: UInt16) throws(BrokerError)
    /// Adds or removes one routing key of a subscription.
    func listen(_ isListening: Bool, to key: String, in subscription: Subscription, channel: UInt16) throws(BrokerError)

    /// Publishes without a confirm.
    func send(_ message: BrokerMessage, channel: UInt16) throws(BrokerError)
    /// Returns the ID that the event `confirmed` will have.
    func sendConfirmed(_ message: BrokerMessage) throws(BrokerError) -> UInt64
}
