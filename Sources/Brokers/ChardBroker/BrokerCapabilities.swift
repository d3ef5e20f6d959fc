/// The optional features of a broker. Code that differs between brokers tests one of these, not the broker's type.
package struct BrokerCapabilities: OptionSet, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    /// The broker drops a repeated send (``MessageToken``), and moves a delivery atomically (``BrokerMessage/Cause``).
    package static let deduplication = Self(rawValue: 1 << 0)
    /// Deliveries outlive a lost connection. The broker's connections conform to ``ConfirmingConnection``.
    package static let leases = Self(rawValue: 1 << 1)
    /// A rejected message goes to its queue's dead-letter exchange.
    package static let deadLetterExchanges = Self(rawValue: 1 << 2)
    /// The broker counts Celery's workers as consumers, and prevents two of them from sharing a name.
    package static let celeryConsumers = Self(rawValue: 1 << 3)
    /// The broker lists every queue, even an empty one that only Celery uses, and drops messages for undeclared queues.
    package static let declaredQueues = Self(rawValue: 1 << 4)
    /// The broker has replicated queues, which need a majority of their nodes.
    package static let quorumQueues = Self(rawValue: 1 << 5)
    /// A delayed message waits under one entry, however long its delay is.
    package static let exactDelays = Self(rawValue: 1 << 6)
    /// A client detects that its idle connection is dead.
    package static let heartbeats = Self(rawValue: 1 << 7)
}
