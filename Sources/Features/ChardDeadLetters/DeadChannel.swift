import CeleryProtocol
import CeleryWorker
import Foundation

/// Takes dead letters from their queue, sends them on and acknowledges them, over a channel that is its own.
///
/// All of it happens inside a publisher's `perform`, on its thread. What was taken and not acknowledged goes back to
/// the queue, to its place, when the channel closes.
package struct DeadChannel {
    let access: any QueueAccess
    package let queue: String
    /// A message that failed so often is renewed instead of being given back, so that looking never makes the broker
    /// drop it; nil: it counts nothing.
    package let deliveryLimit: Int?
    package let envelopes: Envelopes?

    package init(access: any QueueAccess, queue: String, deliveryLimit: Int?, envelopes: Envelopes?) {
        (self.access, self.queue, self.deliveryLimit, self.envelopes) = (access, queue, deliveryLimit, envelopes)
    }

    private static let patience = Duration.seconds(20)

    package static func connection(_ configuration: WorkerConfiguration) -> any BrokerClient {
        configuration.makeBroker().silentClient(name: "chard monitor dead letters")
    }

    /// The next message, or nil when there is none.
    package func next() throws(BrokerError) -> (tag: UInt64, message: DeadMessage, batch: DeliveryBatch)? {
        guard let batch = try access.take(from: queue), let delivery = batch.deliveries.first else { return nil }
        return (delivery.deliveryTag, DeadMessage(batch, delivery, queue: queue, envelopes: envelopes), batch)
    }

    /// Looks at messages from the head of the queue on, until so many are seen or `maxBytes` of bodies are kept.
    ///
    /// - Parameter keep: What is kept of a message, if it is.
    package func read(
        _ count: Int,
        maxBytes: Int = .max,
        keep: (DeadMessage) -> DeadMessage?
    ) throws(BrokerError) -> (letters: [DeadMessage], seen: Int) {
        var (letters, seen, bytes) = ([DeadMessage](), 0, 0)
        while seen < count, bytes < maxBytes, let (_, message, batch) = try next() {
            seen += 1
            if let kept = keep(message) {
                letters.append(kept)
                bytes += kept.body.count
            }
            try renewIfWorn(batch)
        }
        return (letters, seen)
    }

    /// Sends messages, and returns by their numbers those that no queue took, when the broker has confirmed the rest.
    func publish(_ messages: [BrokerMessage]) throws(BrokerError) -> [Int: BrokerError] {
        try access.publish(messages, timeout: Self.patience)
    }

    /// Keeps the broker from dropping a message that is only looked at.
    package func renewIfWorn(_ batch: DeliveryBatch) throws(BrokerError) {
        guard let deliveryLimit else { return }
        try access.renewIfNearLimit(batch, in: queue, deliveryLimit: deliveryLimit, timeout: Self.patience)
    }
}
