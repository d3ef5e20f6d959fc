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
    /// The number of consumers, by queue.
    package var queues: [String: Int] = [:]
    /// The lengths at which queues reject messages.
    private(set) var limits: [String: Int] = [:]
    /// The type of each exchange.
    private var exchanges: [String: String] = [:]

    mutating func declare(_ name: String) { queues[name] = queues[name] ?? 0 }
    mutating func declare(_ exchange: Exchange) { exchanges[exchange.name] = exchanges[exchange.name] ?? exchange.type }

    mutating func declare(_ queue: QueueSettings) {
        declare(queue.name)
        if queue.arguments["x-overflow"] == .string("reject-publish"),
            case .integer(let most)? = queue.arguments["x-max-length"]
        {
            limits[queue.name] = Int(most)
        }
        if queue.deadLetter { declare(queue.deadLetterQueue) }
        let own = [queue.routingKey, queue.name].map {
            QueueBinding(exchange: queue.exchange, type: queue.exchangeType.rawValue, routingKey: $0)
        }
        for binding in queue.bindings ?? own {
            declare(Exchange(binding.exchange, type: binding.type, isDurable: true))
            bindings.insert(Binding(exchange: binding.exchange, key: binding.routingKey, queue: queue.name))
        }
    }

    func require(_ queue: String) throws(BrokerError) {
        guard queues[queue] == nil, !assumesWorkers || queue.hasPrefix(ParkedMessage.holdingQueuePrefix) else { return }
        throw BrokerError(kind: .notFound, attempt: "looking for queue \(queue)", reason: "no queue '\(queue)'")
    }

    func consumers(of queue: String) -> Int { max(queues[queue] ?? 0, assumesWorkers ? 1 : 0) }

    /// The queues that get a copy.
    func targets(of message: BrokerMessage) throws(BrokerError) -> [String] {
        let key = message.routingKey
        let attempt = "publishing to \(message.routingKey)"
        if assumesWorkers, message.mandatory { return [key] }
        let type = exchanges[message.exchange]
        guard type != nil || message.exchange.isEmpty || assumesWorkers else {
            throw BrokerError(kind: .notFound, attempt: attempt, reason: "no exchange '\(message.exchange)'")
        }
        let bound = bindings.filter { $0.exchange == message.exchange && Self.matches($0.key, key, type: type) }
        let found = message.exchange.isEmpty && queues[key] != nil ? [key] : Set(bound.map(\.queue)).sorted()
        guard found.isEmpty, message.mandatory else { return found }
        throw .unroutable(to: key)
    }

    private static func matches(_ pattern: String, _ key: String, type: String?) -> Bool {
        guard type == "topic" else { return type == "fanout" || pattern == key }
        return matches(pattern.split(separator: ".")[...], key.split(separator: ".")[...])
    }

    /// `*` stands for one word, and `#` for any number.
    private static func matches(_ pattern: ArraySlice<Substring>, _ words: ArraySlice<Substring>) -> Bool {
        guard let first = pattern.first else { return words.isEmpty }
        if first == "#" { return (0...words.count).contains { matches(pattern.dropFirst(), words.dropFirst($0)) } }
        return !words.isEmpty && (first == "*" || first == words.first)
            && matches(pattern.dropFirst(), words.dropFirst())
    }
}
