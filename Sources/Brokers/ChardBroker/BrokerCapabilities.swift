/// What a broker does beyond the contract. Code that behaves differently on a broker asks for one of these.
package struct BrokerCapabilities: OptionSet, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    /// It drops a repeated send (``MessageToken``), and moves a delivery in one step (``BrokerMessage/Cause``).
    package static let deduplication = Self(rawValue: 1 << 0)
    /// Deliveries outlive a lost connection, and its connections are ``ConfirmingConnection``s.
    package static let leases = Self(rawValue: 1 << 1)
    /// A rejected message goes to its queue's dead-letter exchange.
    package static let deadLetterExchanges = Self(rawValue: 1 << 2)
    /// It knows Celery's workers: it counts them as consumers, and keeps two of them from sharing a name.
    package static let celeryConsumers = Self(rawValue: 1 << 3)
    /// It knows every queue, also an empty one that only Celery uses, and drops a message for any other.
    package static let declaredQueues = Self(rawValue: 1 << 4)
    /// It has replicated queues, which need a majority of their nodes.
    package static let quorumQueues = Self(rawValue: 1 << 5)
    /// A delayed message waits under one entry, however long its delay is.
    package static let exactDelays = Self(rawValue: 1 << 6)
    /// A client notices by itself that its idle connection is dead.
    package static let heartbeats = Self(rawValue: 1 << 7)
}
