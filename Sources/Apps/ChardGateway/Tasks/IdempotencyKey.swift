import CeleryWorker
import ChardIO

/// An `Idempotency-Key` and the body that it came with, as they are stored.
struct IdempotencyKey: Sendable, Hashable {
    let name: String
    /// The same for bodies that differ only in white space and the order of keys.
    let fingerprint: String

    init(_ key: String, body: CeleryValue) {
        name = Digest.hex(Digest.sha256(Array(key.utf8)).prefix(20))
        fingerprint = Digest.hex(Digest.sha256(JSONWriter.bytes(Self.sorted(body))).prefix(20))
    }

    private static func sorted(_ value: CeleryValue) -> CeleryValue {
        switch value {
        case .array(let items): return .array(items.map(sorted))
        case .map(let map):
            var map = map.mapValues(sorted)
            map.sort { $0.key < $1.key }
            return .map(map)
        default: return value
        }
    }
}
