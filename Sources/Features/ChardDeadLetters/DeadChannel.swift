import CeleryProtocol
import CeleryWorker
import Foundation
import OrderedCollections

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
        while seen < count, bytes < maxBytes, let (tag, message, batch) = try next() {
            seen += 1
            if let kept = keep(message) {
                letters.append(kept)
                bytes += kept.body.count
            }
            _ = try renewIfWorn(tag, message, batch)
        }
        return (letters, seen)
    }

    /// Sends messages, and returns by their numbers those that no queue took, when the broker has confirmed the rest.
    func publish(_ messages: [BrokerMessage]) throws(BrokerError) -> [Int: BrokerError] {
        try access.publish(messages, timeout: Self.patience)
    }

    /// Gives a message that is not wanted a new life at the end of its queue when it has nearly used up the old one.
    ///
    /// Quorum queues count how often a message came back, and drop it at their limit: half of it is left for readers
    /// that are killed.
    /// - Returns: Whether that was needed.
    package func renewIfWorn(
        _ tag: UInt64,
        _ message: DeadMessage,
        _ batch: DeliveryBatch
    ) throws(BrokerError) -> Bool {
        guard let deliveryLimit, let delivery = batch.deliveries.first,
            DeadHeaders(message.properties?.headers ?? [:]).deliveryCount >= deliveryLimit / 2
        else { return false }
        var properties = message.propertyBytes
        if var decoded = message.properties {
            decoded.headers = decoded.headers?.filter { !["x-delivery-count", "x-acquired-count"].contains($0.key) }
            decoded.userID = nil
            properties = (try? decoded.encoded()) ?? properties
        }
        let copy = BrokerMessage(
            exchange: "",
            routingKey: queue,
            properties: properties,
            body: Array(batch.bytes[delivery.body])
        )
        guard try publish([copy]).isEmpty else { return false }
        try access.acknowledge([tag])
        return true
    }
}
