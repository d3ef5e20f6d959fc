import ChardRedis

/// Finds the destinations of messages. It remembers exchanges, so use one for each batch.
struct RedisRouter {
    enum Route {
        /// A Pub/Sub channel.
        case broadcast(String)
        case queues([String])
        case missingExchange
    }

    private let link: RedisBrokerLink
    private var tables: [String: (type: String?, members: [String])] = [:]

    init(_ link: RedisBrokerLink) { self.link = link }

    mutating func route(exchange: String, key: String) throws(BrokerError) -> Route {
        guard !exchange.isEmpty else { return .queues([key]) }
        let keys = link.broker.keys
        let configuration = link.broker.configuration
        // A broadcast queue is addressed by its own name. Celery's workers listen to the channel of its routing key.
        var broadcast: Route {
            let key = key == exchange ? configuration.catalogue[exchange]?.routingKey ?? key : key
            return .broadcast(keys.channel(of: exchange, key: key == exchange ? "" : key))
        }
        if exchange == configuration.broker.eventExchange || exchange == configuration.exchanges.requests
            || configuration.catalogue.broadcasts.contains(exchange)
        {
            return broadcast
        }
        let (type, members) = try table(of: exchange)
        let bindings = members.compactMap {
            KombuBinding(member: $0, separator: keys.settings.separator, routingKey: key)
        }
        // kombu does not store types, but its broadcast queues have typical names.
        if type == "fanout" || type == nil && bindings.contains(where: { QueueSettings.isOfOneWorker($0.queue) }) {
            return broadcast
        }
        guard type != nil || !members.isEmpty else { return .missingExchange }
        return .queues(Set(bindings.filter { $0.matches(key) }.map(\.queue)).sorted())
    }

    private mutating func table(of exchange: String) throws(BrokerError) -> (type: String?, members: [String]) {
        if let table = tables[exchange] { return table }
        link.append(RedisCommand("HGET", link.broker.keys.exchanges, exchange))
        link.append(RedisCommand("SMEMBERS", link.broker.keys.bindings(of: exchange)))
        let type = try link.nextReply()
        let members = try link.nextReply()
        let attempt = "reading exchange \(exchange)"
        let table = (
            try link.checked(type, attempt).text, try link.checked(members, attempt).array?.compactMap(\.text) ?? []
        )
        tables[exchange] = table
        return table
    }
}
