/// Operations on queues, each of which waits for the broker. An operation on a missing queue throws `notFound`.
package protocol QueueAccess: AnyObject {
    /// The broker's version, or an empty string if the broker does not report it.
    var brokerVersion: String { get }

    /// Declares a queue with its bindings and its dead-letter queue. Those that already exist are left unchanged.
    func declare(_ queue: QueueSettings) throws(BrokerError)

    /// Declares a queue without bindings, unless it exists.
    ///
    /// - Parameter queue: The queue whose messages the new queue holds. Both get the same replication and priorities.
    func declare(_ name: String, like queue: QueueSettings?) throws(BrokerError)

    /// Declares a queue that is deleted when nobody has declared it for this long.
    func declare(_ name: String, expiringAfter: Duration) throws(BrokerError) -> QueueStatus

    func declare(_ exchange: Exchange) throws(BrokerError)

    func status(of queue: String) throws(BrokerError) -> QueueStatus

    /// Deletes the queue's ready messages, and returns their number.
    func purge(_ queue: String) throws(BrokerError) -> Int

    /// Deletes a queue. Does nothing if the queue does not exist.
    func delete(_ queue: String) throws(BrokerError)

    /// The number of messages that are waiting for their delay, for all queues.
    func delayedCount() throws(BrokerError) -> Int

    /// Deletes the messages that are waiting for their delay, and returns their number.
    func purgeDelayed(of queue: QueueSettings) throws(BrokerError) -> Int

    /// A round trip that changes nothing.
    func ping() throws(BrokerError)

    /// Throws `denied` unless the user may bind the queue to the exchange. It changes nothing.
    func checkPermission(toBind queue: String, to exchange: String) throws(BrokerError)

    /// Takes the first message of a queue, as a batch of one; nil if the queue is empty.
    ///
    /// If it throws, all messages that were taken return to their queues.
    func take(from queue: String) throws(BrokerError) -> DeliveryBatch?

    /// Takes up to `count` messages, each as a batch of one. A broker may need only one round trip for them.
    func take(_ count: Int, from queue: String) throws(BrokerError) -> [DeliveryBatch]

    /// Publishes messages, and waits for their confirms.
    ///
    /// - Returns: The `unroutable` and `rejected` errors, by the message's index. All other messages are in their
    ///   queues, so a caller that moves messages must acknowledge their originals to avoid duplicates.
    func publish(_ messages: [BrokerMessage], timeout: Duration) throws(BrokerError) -> [Int: BrokerError]

    /// Deletes messages that were taken.
    func acknowledge(_ tags: [UInt64]) throws(BrokerError)

    /// Requeues the messages that were taken from delay queues, at the latest when this access ends.
    ///
    /// The messages do not count as redelivered once they are due.
    func returnDelayed()
}

extension QueueAccess {
    package func returnDelayed() {}

    package func take(_ count: Int, from queue: String) throws(BrokerError) -> [DeliveryBatch] {
        var taken: [DeliveryBatch] = []
        while taken.count < count, let batch = try take(from: queue) { taken.append(batch) }
        return taken
    }
}

/// The `QueueAccess` of a broker that can put messages at the front of a queue.
///
/// Each call moves one batch, and returns the number of messages in it.
package protocol QueueRestoring {
    /// Moves the newest messages of `source`, so that repeated calls keep their order.
    func restore(from source: String, to queue: String) throws(BrokerError) -> Int
    /// Moves delayed messages to their queue before they are due. The worker that receives them honours their ETA.
    func restoreDelayed(of queue: String) throws(BrokerError) -> Int
}

/// The `QueueAccess` of a broker that can read delayed messages without taking them.
package protocol DelayListing {
    /// Whether the queue has delayed messages, and the caller is the first to ask with this ticket.
    func claimDelayed(of queue: String, ticket: String) throws(BrokerError) -> Bool

    /// Returns a page of the delayed messages, ordered by due time, and the cursor for the next page.
    ///
    /// Start with an empty cursor. The returned cursor is nil after the last page.
    func delayed(of queue: String, after cursor: String) throws(BrokerError) -> (batch: DeliveryBatch, cursor: String?)
}

/// The length and the consumer count of one queue.
package struct QueueStatus: Sendable, Hashable {
    /// Messages that are ready, without those that consumers hold.
    package var messages: Int
    package var consumers: Int

    package init(messages: Int, consumers: Int) {
        self.messages = messages
        self.consumers = consumers
    }
}
