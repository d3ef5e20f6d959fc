import CeleryWorker
import ChardIO
import ChardWeb

/// An API key as Redis stores it. The secret is shown once, and only its digest is kept.
package struct APIKey: Sendable, Hashable {
    private static let secretPrefix = "chard_"
    private static let idLength = 12
    private static let secretLength = 64

    /// The key's public name. It is part of the secret, so that a leaked key can be found and revoked.
    package let id: String
    package let client: String
    package let note: String
    package let created: Timestamp
    package var expires: Timestamp?
    /// The lifetime that the key was created with, in milliseconds. A rotation shortens `expires`, but not this.
    let lifetime: Int?
    let digest: TokenDigest

    /// Makes a key of the form `chard_ID_SECRET`, which secret scanners can recognize.
    static func make(client: String, note: String, lifetime: Duration?) -> (key: APIKey, secret: String) {
        let id = randomHex(digits: idLength)
        let secret = "\(secretPrefix)\(id)_\(randomHex(digits: secretLength))"
        let key = APIKey(
            id: id,
            client: client,
            note: note,
            created: .fromNow(.zero),
            expires: lifetime.map(Timestamp.fromNow),
            lifetime: lifetime.map { Int($0 / .milliseconds(1)) },
            digest: TokenDigest(of: secret)
        )
        return (key, secret)
    }

    private static func randomHex(digits: Int) -> String {
        Digest.hex((0..<digits / 2).map { _ in UInt8.random(in: 0...255) })
    }

    /// The ID inside a secret, or nil if the string does not have the form of a secret.
    package static func id(in secret: String) -> String? {
        let prefix = secretPrefix.utf8
        let length = prefix.count + idLength + "_".utf8.count + secretLength
        guard secret.utf8.count == length, secret.utf8.starts(with: prefix) else { return nil }
        return String(decoding: secret.utf8.dropFirst(prefix.count).prefix(idLength), as: UTF8.self)
    }

    package var hasExpired: Bool {
        guard let expires else { return false }
        return expires.microsecondsSince1970 <= WallClock.microseconds
    }
}

extension APIKey {
    /// Parses a stored key. Returns nil if the record is damaged.
    init?(id: String, json: [UInt8]) {
        guard let value = try? JSONParser.parse(json), let client = value["client"]?.stringValue,
            let created = value["created"]?.intValue,
            let digest = value["digest"]?.stringValue.flatMap({ TokenDigest(setting: $0) })
        else { return nil }
        self.init(
            id: id,
            client: client,
            note: value["note"]?.stringValue ?? "",
            created: Timestamp(microsecondsSince1970: Int64(created)),
            expires: value["expires"]?.intValue.map { Timestamp(microsecondsSince1970: Int64($0)) },
            lifetime: value["lifetime"]?.intValue,
            digest: digest
        )
    }

    /// The key's record in Redis.
    var json: [UInt8] {
        let value: CeleryValue = [
            "client": .string(client),
            "digest": .string(digest.setting),
            "note": .string(note),
            "created": .int(Int(created.microsecondsSince1970)),
            "expires": expires.map { .int(Int($0.microsecondsSince1970)) } ?? .null,
            "lifetime": lifetime.map(CeleryValue.int) ?? .null,
        ]
        return JSONWriter.bytes(value)
    }
}
