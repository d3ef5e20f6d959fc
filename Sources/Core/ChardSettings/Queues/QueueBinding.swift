import CeleryProtocol

/// An exchange that a queue is bound to, for topologies that a queue's own exchange cannot express.
package struct QueueBinding: Sendable, Hashable {
    package var exchange: String
    package var type = "direct"
    package var routingKey = ""
    package var isDurable = true
    package var isAutoDeleted = false
    package var arguments: [String: QueueArgument] = [:]
    package var exchangeArguments: [String: QueueArgument] = [:]

    package init(
        exchange: String,
        type: String = "direct",
        routingKey: String = "",
        isDurable: Bool = true,
        isAutoDeleted: Bool = false,
        arguments: [String: QueueArgument] = [:],
        exchangeArguments: [String: QueueArgument] = [:]
    ) {
        self.exchange = exchange
        self.type = type
        self.routingKey = routingKey
        self.isDurable = isDurable
        self.isAutoDeleted = isAutoDeleted
        self.arguments = arguments
        self.exchangeArguments = exchangeArguments
    }

    /// Reads the `bindings` of a queue. Returns nil if the queue has no such setting.
    static func all(reading reader: SettingsReader, queue: String) -> [QueueBinding]? {
        guard let items = reader.items(ConfigKeys.Queue.bindings, known: ConfigKeys.Binding.all) else { return nil }
        let bindings = items.compactMap { item in
            switch item {
            case .value(let name): QueueBinding(exchange: name.text, routingKey: queue)
            case .section(let section): read(section)
            }
        }
        return bindings.filter { binding in
            let fits = max(binding.exchange.utf8.count, binding.routingKey.utf8.count, binding.type.utf8.count) <= 255
            if !fits { reader.problem("names and keys must be at most 255 bytes long", ConfigKeys.Queue.bindings) }
            return fits
        }
    }

    private static func read(_ reader: SettingsReader) -> QueueBinding? {
        let keys = ConfigKeys.Binding.self
        guard let exchange = reader.value(keys.exchange), !exchange.isNull, !exchange.text.isEmpty else {
            reader.problem("is missing; name the exchange that the queue is bound to", keys.exchange)
            return nil
        }
        var binding = QueueBinding(exchange: exchange.text)
        binding.type = reader.text(keys.type)?.text ?? binding.type
        if let key = reader.value(keys.routingKey), !key.isNull { binding.routingKey = key.text }
        binding.isDurable = reader.flag(keys.durable) ?? true
        binding.isAutoDeleted = reader.flag(keys.autoDelete) ?? false
        binding.arguments = reader.amqpArguments(keys.arguments) ?? [:]
        binding.exchangeArguments = reader.amqpArguments(keys.exchangeArguments) ?? [:]
        return binding
    }
}

extension ConfigKeys {
    enum Binding {
        static let exchange = ConfigKey("exchange", "Name of the exchange. It is declared if it does not exist.")
        static let type = ConfigKey(
            "type",
            "The exchange type: direct, topic, fanout, headers, or a plugin's type. Default: direct."
        )
        static let routingKey = ConfigKey("routing_key", "The binding's routing key or pattern. Default: empty.")
        static let durable = ConfigKey("durable", "Whether the exchange survives a broker restart. Default: true.")
        static let autoDelete = ConfigKey(
            "auto_delete",
            "Whether the exchange is deleted with its last binding. Default: false."
        )
        static let arguments = ConfigKey("arguments", "Arguments of the binding. Default: none.", isScalar: false)
        static let exchangeArguments = ConfigKey(
            "exchange_arguments",
            "Arguments of the exchange. Default: none.",
            isScalar: false
        )
        static let all = [exchange, type, routingKey, durable, autoDelete, arguments, exchangeArguments]
    }
}
