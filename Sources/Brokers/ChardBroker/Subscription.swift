/// Routes messages to queues and subscriptions.
package struct Exchange: Sendable, Hashable {
    package var name: String
    /// `direct`, `topic`, `fanout`, or a type that only the broker knows.
    package var type: String
    package var isDurable: Bool
    package var isAutoDeleted = false
    package var arguments: [String: QueueArgument] = [:]
    /// Whether an existing exchange is used unchanged, which needs no permission to create it.
    package var acceptsExisting = false
    /// Whether only subscriptions receive its messages, although it routes by key.
    package var isForSubscriptions = false

    package init(_ name: String, type: String, isDurable: Bool) {
        self.name = name
        self.type = type
        self.isDurable = isDurable
    }
}

/// A temporary queue through which one connection receives an exchange's messages.
package struct Subscription: Sendable {
    /// The name, which is unique on the broker.
    package let name: String
    package let exchange: String
    package let keys: [String]
    /// What the broker's tools show for the consumer.
    package let tag: String
    /// How long the broker may keep the subscription without a consumer.
    package let expiry: Duration
    /// How long a message may wait to be read.
    package let messageTTL: Duration?
    /// Whether another connection may use the same name, so that the broker must check for a conflict.
    package var hasFixedName = false
}

/// The names and lifetimes are kombu's and Celery's (`control_queue_expires`, `control_queue_ttl`,
/// `event_queue_expires`).
extension ControlExchanges {
    package var requestExchange: Exchange { Exchange(requests, type: "fanout", isDurable: false) }
    package var replyExchange: Exchange { Exchange(replies, type: "direct", isDurable: false) }

    package var eventExchange: Exchange {
        var exchange = Exchange(events, type: "topic", isDurable: true)
        exchange.isForSubscriptions = true
        return exchange
    }

    /// The subscription on which a worker receives remote control commands.
    package func requests(for nodename: String) -> Subscription {
        Subscription(
            name: mailbox(of: nodename),
            exchange: requests,
            keys: [""],
            tag: "control",
            expiry: .seconds(10),
            messageTTL: .seconds(300),
            hasFixedName: true
        )
    }

    /// The subscription on which the client with the ID `oid` receives the workers' replies.
    package func replies(for oid: String, tag: String, messageTTL: Duration?) -> Subscription {
        let name = replyQueue(of: oid)
        return Subscription(
            name: name,
            exchange: replies,
            keys: [oid],
            tag: tag,
            expiry: .seconds(10),
            messageTTL: messageTTL
        )
    }

    /// A new subscription to the events whose routing keys match one of `keys`.
    package func events(matching keys: [String], tag: String, messageTTL: Duration) -> Subscription {
        let name = "celeryev.\(TaskID.make())"
        return Subscription(
            name: name,
            exchange: events,
            keys: keys,
            tag: tag,
            expiry: .seconds(60),
            messageTTL: messageTTL
        )
    }
}
