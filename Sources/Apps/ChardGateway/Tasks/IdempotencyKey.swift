import CeleryWorker
import ChardIO

/// An `Idempotency-Key` and the body that it came with, as they are stored.
struct IdempotencyKey: Sendable, Hashable {
    /// A digest of the client's key, which is safe as part of a Redis key.
    let name: String
    /// A digest of the body. It is the same for bodies that differ only in white space and the order of keys.
    let fingerprint: String

    init(_ key: String, body: CeleryValue) {
        name = Self.digest(of: Array(key.utf8))
        fingerprint = Self.digest(of: JSONWriter.bytes(Self.withSortedKeys(body)))
    }

    private static func digest(of bytes: [UInt8]) -> String {
        let keptBytes = 20
        return Digest.hex(Digest.sha256(bytes).prefix(keptBytes))
    }

    private static func withSortedKeys(_ value: CeleryValue) -> CeleryValue {
        switch value {
        case .array(let items): return .array(items.map(withSortedKeys))
        case .map(let map):
            var map = map.mapValues(withSortedKeys)
            map.sort { $0.key < $1.key }
            return .map(map)
        default: return value
        }
    }
}
