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
        _ = try await client.pipeline(commands.addReceipts([message.receipt]))
    }

    package func hasReceipt(of message: MessageIdentity) async throws -> Bool {
        let commands = Self.names(of: message).map { RedisCommand("ZSCORE", key: self.commands.receiptsKey, $0) }
        return try await client.pipeline(commands).contains { $0.bytes != nil }
    }

    package func takeReceipt(of message: MessageIdentity, olderThan age: Duration) async throws -> Receipt {
        let now = Int(WallClock.microseconds / 1000)
        let newest = age > .zero ? now - Int(age.nanoseconds / 1_000_000) : .max
        let names = Self.names(of: message)
        let reply = try await client.evaluate(
            Self.takeScript,
            keys: [commands.receiptsKey],
            arguments: [now - Receipt.lifetime * 1000, newest, names[0], names[1]]
        )
        return reply.integer == 2 ? .taken : reply.integer == 1 ? .recent : .missing
    }

    /// Up to format 4, a receipt was kept under the digest alone.
    private static func names(of message: MessageIdentity) -> [String] {
        [String(message.receipt, radix: 16), message.digestText]
    }

    /// Arguments: the time of the oldest receipt that still counts, of the newest that may be taken, and its names.
    private static let takeScript = RedisScript(
        """
        redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', ARGV[1])
        for i = 3, #ARGV do
          local time = redis.call('ZSCORE', KEYS[1], ARGV[i])
          if time and tonumber(time) > tonumber(ARGV[2]) then return 1 end
          if time then return 1 + redis.call('ZREM', KEYS[1], ARGV[i]) end
        end
        return 0
        """
    )
}
