import CeleryProtocol
import ChardIO
import ChardRedis

/// Receipts are one sorted set of message digests, by the time in milliseconds at which they were written. So a batch of results
/// needs one command to add its receipts, and one to remove them.
extension RedisResultCommands {
    fileprivate var receiptsKey: String { globalPrefix + "chard-receipts" }

    package func addReceipts(_ digests: [UInt64]) -> [RedisCommand] {
        let now = String(WallClock.microseconds / 1000)
        return [
            RedisCommand("ZADD", key: receiptsKey, arguments: digests.flatMap { [now, String($0, radix: 16)] }),
            RedisCommand("EXPIRE", key: receiptsKey, Receipt.lifetime),
        ]
    }

    package func removeReceipts(_ digests: [UInt64]) -> RedisCommand {
        RedisCommand("ZREM", key: receiptsKey, arguments: digests.map { String($0, radix: 16) })
    }
}

extension RedisResults {
    package func addReceipt(of message: MessageIdentity) async throws {
        _ = try await client.pipeline(commands.addReceipts([message.digest]))
    }

    package func hasReceipt(of message: MessageIdentity) async throws -> Bool {
        try await !client.send(RedisCommand("ZSCORE", key: commands.receiptsKey, message.digestText)).isNull
    }

    package func takeReceipt(of message: MessageIdentity, olderThan age: Duration) async throws -> Receipt {
        let now = Int(WallClock.microseconds / 1000)
        let newest = age > .zero ? now - Int(age.nanoseconds / 1_000_000) : .max
        let reply = try await client.evaluate(
            Self.takeScript,
            keys: [commands.receiptsKey],
            arguments: [message.digestText, now - Receipt.lifetime * 1000, newest]
        )
        return reply.integer == 2 ? .taken : reply.integer == 1 ? .recent : .missing
    }

    /// Arguments: the digest, the time of the oldest receipt that still counts, and of the newest that may be taken.
    private static let takeScript = RedisScript(
        """
        redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', ARGV[2])
        local time = redis.call('ZSCORE', KEYS[1], ARGV[1])
        if not time then return 0 end
        if tonumber(time) > tonumber(ARGV[3]) then return 1 end
        redis.call('ZREM', KEYS[1], ARGV[1])
        return 2
        """
    )
}
