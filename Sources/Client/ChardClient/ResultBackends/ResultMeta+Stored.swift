package import CeleryProtocol

extension ResultMeta {
    /// Reads the value of a result's Redis key, which a Python worker may have compressed.
    package init(stored bytes: [UInt8]) throws { try self.init(json: StoredPayload.text(bytes)) }

    /// The text in the value of a result's Redis key, decompressed and decrypted.
    package static func text(stored bytes: [UInt8]) throws -> [UInt8] { try StoredPayload.text(bytes) }
}
