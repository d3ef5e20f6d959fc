import CeleryProtocol
import OrderedCollections

/// The queues and exchanges that a message needs. Those that already exist are left unchanged.
package enum MessageTopology: Sendable, Hashable {
    /// A queue as the sender's settings describe it.
    case configured(queue: String)
    /// The declarations of a Python app, from a `RecordedMessage`.
    case app(exchanges: [CeleryValue], queues: [CeleryValue])

    /// - Parameter declarations: The declarations in the format of `chard_worker/_settings/declarations.py`.
    package init(declarations: CeleryValue) {
        self = .app(
            exchanges: declarations["exchanges"]?.arrayValue ?? [],
            queues: declarations["queues"]?.arrayValue ?? []
        )
    }

    package func declare(with celery: Celery) async throws(BrokerError) {
        switch self {
        case .configured(let queue):
            try await celery.declare(queue)
        case .app(let exchangeFields, let queueFields):
            let exchanges = exchangeFields.map(Self.exchange)
            let queues = queueFields.map(Self.queue)
            try await celery.publisher.perform { (broker) throws(BrokerError) in
                for binding in exchanges {
                    var exchange = Exchange(binding.exchange, type: binding.type, isDurable: binding.isDurable)
                    exchange.isAutoDeleted = binding.isAutoDeleted
                    exchange.arguments = binding.exchangeArguments
                    exchange.acceptsExisting = true
                    try broker.declare(exchange)
                }
                for queue in queues { try broker.declare(queue) }
            }
        }
    }

    private static func queue(_ fields: CeleryValue) -> QueueSettings {
        var queue = QueueSettings(name: fields["name"]?.stringValue ?? "")
        queue.deadLetter = false
        queue.isDurable = fields["durable"]?.boolValue ?? true
        queue.isAutoDeleted = fields["auto_delete"]?.boolValue ?? false
        queue.arguments = arguments(fields["arguments"])
        queue.bindings = (fields["bindings"]?.arrayValue ?? []).map { fields in
            var binding = exchange(fields["exchange"] ?? .null)
            binding.routingKey = fields["routing_key"]?.stringValue ?? ""
            binding.arguments = arguments(fields["arguments"])
            return binding
        }
        return queue
    }

    private static func exchange(_ fields: CeleryValue) -> QueueBinding {
        QueueBinding(
            exchange: fields["name"]?.stringValue ?? "",
            type: fields["type"]?.stringValue ?? "direct",
            isDurable: fields["durable"]?.boolValue ?? true,
            isAutoDeleted: fields["auto_delete"]?.boolValue ?? false,
            exchangeArguments: arguments(fields["arguments"])
        )
    }

    private static func arguments(_ table: CeleryValue?) -> [String: QueueArgument] {
        var arguments: [String: QueueArgument] = [:]
        for (name, value) in table?.mapValue ?? [:] { arguments[name] = QueueArgument(value) }
        return arguments
    }
}
