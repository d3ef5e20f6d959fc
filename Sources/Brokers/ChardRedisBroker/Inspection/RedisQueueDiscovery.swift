import ChardIO
import ChardRedis

/// Finds the queues that Celery has bound. Redis has no list of exchanges, so this scans the keys, one step per call.
struct RedisQueueDiscovery: Sendable {
    private static let keysPerStep = 2000
    private static let maxExchanges = 500
    private static let maxBindings = 1000

    private var cursor = "0"
    private var exchanges: Set<String> = []

    mutating func advance(on link: RedisBrokerLink) throws(BrokerError) -> Set<String> {
        let keys = link.broker.keys
        let configuration = link.broker.configuration
        let start = keys.bindings(of: "")
        let pattern = Escape.redisPattern(start)
        // Without the permission to scan, the other sources of names remain.
        let step = try link.replies(to: [
            RedisCommand("SCAN", cursor, "MATCH", pattern + "*", "COUNT", Self.keysPerStep)
        ])
        cursor = step[0].array?.first?.text ?? "0"
        for key in step[0].array?.last?.texts ?? [] where exchanges.count < Self.maxExchanges {
            let name = String(decoding: key.utf8.dropFirst(start.utf8.count), as: UTF8.self)
            // The queues of control and events belong to single processes, and kombu leaves their bindings behind.
            let isBroadcast =
                name == configuration.broker.eventExchange || configuration.catalogue.broadcasts.contains(name)
            if !isBroadcast, !name.hasSuffix(".pidbox") { exchanges.insert(name) }
        }
        let names = Array(exchanges)
        let tables = try link.replies(to: names.map { RedisCommand("SRANDMEMBER", start + $0, Self.maxBindings) })
        var queues: Set<String> = []
        for (name, table) in zip(names, tables) {
            if table.texts.isEmpty { exchanges.remove(name) }
            for member in table.texts {
                let binding = KombuBinding(member: member, separator: keys.settings.separator, routingKey: name)
                if let queue = binding?.queue, !queue.isEmpty { queues.insert(queue) }
            }
        }
        return queues
    }
}

extension RedisBrokerLink {
    /// Sends the commands as one pipeline. Errors are among the replies.
    func replies(to commands: [RedisCommand]) throws(BrokerError) -> [RedisValue] {
        for command in commands { append(command) }
        var replies: [RedisValue] = []
        for _ in commands { replies.append(try nextReply()) }
        return replies
    }
}

extension RedisValue {
    var texts: [String] { array?.compactMap(\.text) ?? [] }
}
