import ChardClient

/// The memory broker's queues, exchanges and bindings.
package struct MemoryRouting: Sendable {
    struct Binding: Sendable, Hashable {
        var exchange: String
        var key: String
        var queue: String
    }

    /// Whether the caller stands in for the workers. Every queue but a holding queue then exists and is consumed, and a
    /// mandatory message goes to the queue that its routing key names.
    package var assumesWorkers = true
    var bindings: Set<Binding> = []
    /// The queues that exist, each with its number of consumers.
    package var queues: [String: Int] = [:]
    /// The lengths at which queues reject messages.
    private(set) var limits: [String: Int] = [:]
    /// The type of each exchange.
    private var exchanges: [String: String] = [:]

    mutating func declare(_ name: String) { queues[name] = queues[name] ?? 0 }
    mutating func declare(_ exchange: Exchange) { exchanges[exchange.name] = exchanges[exchange.name] ?? exchange.type }

    /// Declares a queue with its length limit, its dead-letter queue and its bindings.
    mutating func declare(_ queue: QueueSettings) {
        declare(queue.name)
        if queue.arguments["x-overflow"] == .string("reject-publish"),
            case .integer(let maxLength)? = queue.arguments["x-max-length"]
        {
            limits[queue.name] = Int(maxLength)
        }
        if queue.deadLetter { declare(queue.deadLetterQueue) }

        let defaultBindings = [queue.routingKey, queue.name].map {
            QueueBinding(exchange: queue.exchange, type: queue.exchangeType.rawValue, routingKey: $0)
        }
        for binding in queue.bindings ?? defaultBindings {
            declare(Exchange(binding.exchange, type: binding.type, isDurable: true))
            bindings.insert(Binding(exchange: binding.exchange, key: binding.routingKey, queue: queue.name))
        }
    }

    /// Throws if a queue does not exist.
    func require(_ queue: String) throws(BrokerError) {
        let isAssumed = assumesWorkers && !queue.hasPrefix(ParkedMessage.holdingQueuePrefix)
        guard queues[queue] != nil || isAssumed else {
            throw BrokerError(kind: .notFound, attempt: "looking for queue \(queue)", reason: "no queue '\(queue)'")
        }
    }

    func consumers(of queue: String) -> Int { max(queues[queue] ?? 0, assumesWorkers ? 1 : 0) }

    /// Returns the queues that get a copy of a message.
    func targets(of message: BrokerMessage) throws(BrokerError) -> [String] {
        let key = message.routingKey
        if assumesWorkers, message.mandatory { return [key] }

        let type = exchanges[message.exchange]
        guard type != nil || message.exchange.isEmpty || assumesWorkers else {
            throw BrokerError(
                kind: .notFound,
                attempt: "publishing to \(key)",
                reason: "no exchange '\(message.exchange)'"
            )
        }
        // The default exchange routes to the queue that the key names.
        if message.exchange.isEmpty, queues[key] != nil { return [key] }

        let matching = bindings.filter { $0.exchange == message.exchange && Self.matches($0.key, key, type: type) }
        if matching.isEmpty, message.mandatory { throw .unroutable(to: key) }
        return Set(matching.map(\.queue)).sorted()
    }

    /// Whether a binding's key matches a routing key on an exchange of this type.
    private static func matches(_ pattern: String, _ key: String, type: String?) -> Bool {
        switch type {
        case "fanout": true
        case "topic": matches(pattern.split(separator: ".")[...], key.split(separator: ".")[...])
        default: pattern == key
        }
    }

    /// Matches the words of a topic. `*` stands for one word, and `#` for any number of words.
    private static func matches(_ pattern: ArraySlice<Substring>, _ words: ArraySlice<Substring>) -> Bool {
        guard let first = pattern.first else { return words.isEmpty }
        if first == "#" {
            return (0...words.count).contains { skipped in matches(pattern.dropFirst(), words.dropFirst(skipped)) }
        }
        guard let word = words.first, first == "*" || first == word else { return false }
        return matches(pattern.dropFirst(), words.dropFirst())
    }
}
