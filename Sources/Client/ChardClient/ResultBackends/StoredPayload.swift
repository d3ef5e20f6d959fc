import CeleryProtocol
import ChardCompression
import ChardCrypto
import ChardIO
import ChardRedis

/// What Celery's Redis backend keeps under a key: text, or the same compressed by a Python worker with `result_compression`
/// (`celery/backends/base.py`, `decompress_payload`).
package enum StoredPayload {
    /// Before the compression's type, a zero byte and the compressed text. No serializer's output begins with a zero byte.
    private static let mark = Array("\0celery-compressed\0".utf8)

    static func isCompressed(_ bytes: [UInt8]) -> Bool { bytes.starts(with: mark) }

    /// The stored text, decompressed and decrypted.
    ///
    /// - Throws: `ResultTooLarge` when it has more bytes than `maxBytes`; `CompressionError` when it can't be unpacked;
    ///   `DecryptionError`.
    package static func text(_ bytes: [UInt8], maxBytes: Int = DecodingLimits().maxBodyBytes) throws -> [UInt8] {
        try EncryptedResult.decrypt(decompressed(bytes, maxBytes: maxBytes))
    }

    /// The stored JSON value, or nil if it can never be read.
    ///
    /// - Throws: `DecryptionError` for a missing key, which an operator can still add.
    package static func value(_ bytes: [UInt8]) throws -> CeleryValue? {
        do {
            return try JSONParser.parse(text(bytes))
        } catch let error as DecryptionError where error.isMissingKey {
            throw error
        } catch {
            return nil
        }
    }

    fileprivate static func decompressed(_ bytes: [UInt8], maxBytes: Int) throws -> [UInt8] {
        guard isCompressed(bytes) else { return bytes }
        let rest = bytes[mark.count...]
        let end = rest.firstIndex(of: 0) ?? rest.endIndex
        let format = try Compression.Format(named: String(decoding: rest[..<end], as: UTF8.self))
        do throws(CompressionError) {
            return try Compression.decompress(format, rest[end...].dropFirst(), maxBytes: maxBytes)
        } catch {
            if case .tooLarge = error { throw ResultTooLarge(bytes: maxBytes + 1) }
            throw error
        }
    }
}

extension RedisClient {
    /// Runs a script that looks at the state under its first key. One that a Python worker has compressed is stored as text first.
    package func evaluateState(
        _ script: RedisScript,
        keys: [String],
        arguments: [any RedisArgument] = [],
        whenFull: FullServer.Policy? = nil
    ) async throws -> RedisValue {
        let reply = try await evaluate(script, keys: keys, arguments: arguments, whenFull: whenFull)
        guard reply.isNull, let key = keys.first else { return reply }
        try await storeAsText(key)
        return try await evaluate(script, keys: keys, arguments: arguments, whenFull: whenFull)
    }

    /// Replaces a compressed state with its text, unless it has changed. A corrupt one is deleted, because the caller is about to
    /// store another.
    func storeAsText(_ key: String) async throws {
        let stored = try await send(RedisCommand("GET", key: key))
        guard let bytes = stored.bytes, StoredPayload.isCompressed(bytes) else { return }
        let text = (try? StoredPayload.decompressed(bytes, maxBytes: Self.maxTextBytes)) ?? []
        let arguments: [any RedisArgument] = [Digest.hex(Digest.sha1(bytes)), text]
        _ = try await evaluate(Self.replaceScript, keys: [key], arguments: arguments, whenFull: .useReserve)
    }

    /// Just below the largest value that Redis stores.
    private static let maxTextBytes = 500 << 20
    private static let replaceScript = LuaLibrary.client.script(PackageResources.result_replace_lua)
}

extension RedisResults {
    /// Stores those states as text that the scripts among `commands` could not read.
    package func storeAsText(before commands: [UInt8]) async {
        // The first key follows `EVALSHA`, the script and the number of keys.
        let keyIndex = 3
        for command in RESPReader.commands(in: commands) where command.count > keyIndex {
            try? await client.storeAsText(String(decoding: command[keyIndex], as: UTF8.self))
        }
    }
}
