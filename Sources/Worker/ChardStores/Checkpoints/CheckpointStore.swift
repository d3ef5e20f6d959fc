import CeleryProtocol
import ChardClient
import ChardCompression
import ChardCrypto
import ChardRedis

/// Checkpoints in Redis, beside the results; compressed when that makes them smaller.
package struct CheckpointStore: CheckpointLedger {
    package typealias Writer = CheckpointWriter

    let client: RedisClient
    let results: RedisResultCommands
    /// How long a checkpoint is kept.
    let expires: Duration
    /// Bytes of the largest, before compression.
    let limit: Int
    /// From this size on compression is worth its while.
    private static let compressed = 1024

    /// Precedes the name of the compression.
    private static let encrypted = "aes:"

    /// Serials are compared only within one process.
    private static let process = TaskID.make()

    private var seconds: Int { max(1, Int(expires.components.seconds)) }

    /// In the slot of the task's result.
    func key(_ id: String) async throws -> String {
        try await results.namespace.key("chard-checkpoint-\(RedisSlot.tagged(results.key(of: id)))", on: client)
    }

    /// - Throws: `CheckpointError`, or what Redis says.
    package func write(_ bytes: [UInt8], of id: String, by writer: Writer) async throws {
        guard bytes.count <= limit else { throw CheckpointError.tooLarge(bytes.count, limit: limit) }
        var (data, format) = (bytes, "")
        if bytes.count >= Self.compressed {
            let packed = try Compression.compress(.zstd, bytes[...])
            if packed.count < bytes.count { (data, format) = (packed, Compression.Format.zstd.rawValue) }
        }
        if let keys = results.keys { (data, format) = (keys.encrypt(data), Self.encrypted + format) }
        let reply = try await client.evaluate(
            CheckpointScripts.write,
            keys: try await keys(id, writer),
            arguments: [writer.fence, seconds, data, format, bytes.count, writer.after, Self.process, writer.serial],
            whenFull: .useReserve
        )
        if reply.integer == -1 { throw CheckpointError.superseded }
    }

    /// The last checkpoint, or nil. From here on what earlier runs write is refused.
    ///
    /// - Throws: `CheckpointError`, or what Redis says.
    package func read(of id: String, by writer: Writer) async throws -> (bytes: [UInt8]?, after: String) {
        let reply = try await client.evaluate(
            CheckpointScripts.read,
            keys: try await keys(id, writer),
            arguments: [writer.fence, seconds, writer.after]
        )
        guard let fields = reply.array, fields.count == 3 else { throw CheckpointError.superseded }
        let after = fields[2].text ?? writer.after
        guard var data = fields[0].bytes else { return (nil, after) }
        var name = fields[1].text ?? ""
        if name.hasPrefix(Self.encrypted) {
            (data, name) = (try Ciphertext.decrypt(data[...]), String(name.dropFirst(Self.encrypted.count)))
        }
        guard !name.isEmpty else { return (data, after) }
        guard let format = Compression.Format(rawValue: name) else {
            throw CheckpointError.unreadable("its compression \(name) is not supported")
        }
        do {
            return (try Compression.decompress(format, data[...], maxBytes: limit), after)
        } catch {
            throw CheckpointError.unreadable("\(error)")
        }
    }

    package func drop(_ id: String) async throws {
        let key = try await key(id)
        _ = try await client.send(RedisCommand("DEL", key: key))
    }

    package func unfence(_ id: String) async throws {
        let key = try await key(id)
        _ = try await client.send(RedisCommand("HDEL", key: key, "fence"))
    }

    private func keys(_ id: String, _ writer: Writer) async throws -> [String] {
        let checkpoint = try await key(id)
        guard let lease = writer.leaseKey else { return [checkpoint] }
        let name = String(lease.dropFirst(results.namespace.prefix.count))
        return [checkpoint, try await results.namespace.key(name, on: client)]
    }
}
