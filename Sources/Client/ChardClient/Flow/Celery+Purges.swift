import ChardIO
import ChardRedis

/// Purged tasks store no result. The time of a queue's last purge tells the gateway that they have ended.
extension Celery {
    private var purgesKey: String? { store.map { "\($0.commands.globalPrefix)chard-purges-\(place)" } }

    /// Ignores errors, because a purge must work during an outage of Redis.
    func notePurge(of queue: String) async {
        guard let store, let purgesKey else { return }
        let commands = [
            RedisCommand("HSET", key: purgesKey, queue, Int(WallClock.microseconds / 1000)),
            RedisCommand("EXPIRE", key: purgesKey, 7 * 86400),
        ]
        _ = try? await store.client.transaction(commands, timeout: .seconds(2))
    }

    /// The last purge of each recently purged queue, in milliseconds since 1970.
    package func purgeTimes() async throws -> [String: Int] {
        guard let store, let purgesKey else { return [:] }
        let fields = try await store.client.send(RedisCommand("HGETALL", key: purgesKey)).array ?? []
        var times: [String: Int] = [:]
        for index in stride(from: 1, to: fields.count, by: 2) {
            if let queue = fields[index - 1].text { times[queue] = fields[index].text.flatMap { Int($0) } }
        }
        return times
    }
}
