import CeleryProtocol
import ChardIO
import ChardRedis

/// Receipts are one sorted set of message digests, by the time in milliseconds at which they were written. So a batch of results
/// needs one command to add its receipts, and one to remove them.
extension RedisResultCommands {
    var receiptsKey: String { globalPrefix + "chard-receipts" }

    package func addReceipts(_ digests: [UInt64]) -> (commands: [UInt8], replies: Int) {
        let key = receiptsKey
        let now = RESPWriter.encoded(String(WallClock.microseconds / 1000))
        var commands = RESPWriter.begun(2 + 2 * digests.count, "ZADD")
        commands.reserveCapacity(256 + 48 * digests.count)
        RESPWriter.append(key, into: &commands)
        for digest in digests {
            commands += now
            RESPWriter.append(hex: digest, into: &commands)
        }
        commands += RedisCommand("EXPIRE", key: key, Receipt.lifetime).bytes
        return (commands, 2)
    }

    /// The one command that removes these receipts.
    package func removeReceipts(_ digests: [UInt64]) -> [UInt8] {
        var command = RESPWriter.begun(2 + digests.count, "ZREM")
        RESPWriter.append(receiptsKey, into: &command)
        for digest in digests { RESPWriter.append(hex: digest, into: &command) }
        return command
    }
}

extension RedisResults {
    package func addReceipt(_ receipt: UInt64) async throws {
        let batch = commands.addReceipts([receipt])
        _ = try await client.pipeline(encoded: batch.commands, count: batch.replies)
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
        switch reply.integer {
        case 2: return .taken
        case 1: return .recent
        default: return .missing
        }
    }

    /// Up to format 4, a receipt was kept under the digest alone.
    private static func names(of message: MessageIdentity) -> [String] {
        [String(message.receipt, radix: 16), message.digestText]
    }

    private static let takeScript = LuaLibrary.client.script(PackageResources.receipt_take_lua)
}
