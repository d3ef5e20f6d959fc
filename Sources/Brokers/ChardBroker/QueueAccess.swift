/// Operations on queues, each of which waits for the broker. An operation on a missing queue throws `notFound`.
package protocol QueueAccess: AnyObject {
    /// Empty if the broker does not report it.
    var brokerVersion: String { get }

    /// Declares a queue with its bindings and its dead-letter queue. Whatever exists is used as it is.
    func declare(_ queue: QueueSettings) throws(BrokerError)

    /// Declares a queue without bindings, unless it exists.
    ///
    /// - Parameter queue: The queue whose messages it holds. It gets the same replication and priorities.
    func declare(_ name: String, like queue: QueueSettings?) throws(BrokerError)

    /// Declares a queue that is deleted when nobody has declared it for this long.
    func declare(_ name: String, expiringAfter: Duration) throws(BrokerError) -> QueueStatus

    func declare(_ exchange: Exchange) throws(BrokerError)

    func status(of queue: String) throws(BrokerError) -> QueueStatus

    /// Returns the number of deleted messages.
    func purge(_ queue: String) throws(BrokerError) -> Int

    /// Does nothing if the queue does not exist.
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

    /// The same for several messages. A broker may need only one round trip for them.
    func take(_ count: Int, from queue: String) throws(BrokerError) -> [DeliveryBatch]

    /// Publishes and waits for the confirms. Returns, by index, those that were `unroutable` or `rejected`.
    ///
    /// The others are in their queues. A caller that moves messages must acknowledge those, or they are doubled.
    func publish(_ messages: [BrokerMessage], timeout: Duration) throws(BrokerError) -> [Int: BrokerError]

    /// Deletes messages that were taken.
    func acknowledge(_ tags: [UInt64]) throws(BrokerError)

    /// Ends a look into delay queues. The messages that were taken return, at the latest when this access ends, and
    /// do not count as redelivered once they are due.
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

/// The `QueueAccess` of a broker that can put messages at the front of a queue. Each call moves some, and returns how many.
package protocol QueueRestoring {
    /// Moves the newest messages of `source`, so that repeated calls keep their order.
    func restore(from source: String, to queue: String) throws(BrokerError) -> Int
    /// Ends the delay of messages. Whoever receives them honours their ETA.
    func restoreDelayed(of queue: String) throws(BrokerError) -> Int
}

/// The `QueueAccess` of a broker that can read delayed messages without taking them.
package protocol DelayListing {
    /// Whether the queue has delayed messages, and the caller is the first to ask with this ticket.
    func claimDelayed(of queue: String, ticket: String) throws(BrokerError) -> Bool

    /// Some of the messages, by their due time, and the cursor for the next ones. Start with an empty cursor. It is nil at
    /// the end.
    func delayed(of queue: String, after cursor: String) throws(BrokerError) -> (batch: DeliveryBatch, cursor: String?)
}

package struct QueueStatus: Sendable, Hashable {
    /// Messages that are ready, without those that consumers hold.
    package var messages: Int
    package var consumers: Int

    package init(messages: Int, consumers: Int) {
        self.messages = messages
        self.consumers = consumers
    }
}
