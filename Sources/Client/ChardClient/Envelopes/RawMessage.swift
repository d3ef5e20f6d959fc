import CeleryProtocol
import OrderedCollections

/// A received message: its encoded properties and its body, as ranges of one buffer.
package struct RawMessage: Sendable {
    package let bytes: [UInt8]
    package let properties: Range<Int>
    package let body: Range<Int>

    // The bits of the content type and the content encoding in the first byte of the property flags.
    private static let typeFlag: UInt8 = 0x80
    private static let encodingFlag: UInt8 = 0x40
    /// The name of the `compression` header as a table encodes it, after its length.
    private static let compressionName = Array("\u{0B}compression".utf8)

    package init(_ delivery: BrokerDelivery, in bytes: [UInt8]) {
        self.bytes = bytes
        properties = delivery.properties
        body = delivery.body
    }

    package init(properties: [UInt8], body: [UInt8]) {
        bytes = properties + body
        self.properties = properties.indices
        self.body = properties.count..<bytes.count
    }

    package init(_ message: TaskMessage) { (bytes, properties, body) = message.decodedFrom }

    /// The decoded properties, or nil if they are malformed.
    package var decodedProperties: BasicProperties? { try? BasicProperties(decoding: bytes, range: properties) }

    /// The `compression` header. The table is decoded only if it contains that name.
    var compression: String? {
        let name = Self.compressionName
        var index = properties.lowerBound
        while index + name.count <= properties.upperBound {
            if bytes[index] == name[0], bytes[index...].starts(with: name) {
                return decodedProperties?.headers?["compression"]?.stringValue
            }
            index += 1
        }
        return nil
    }

    /// Properties with only the content type and encoding. Decoding the headers would cost more than decrypting the
    /// body.
    var content: BasicProperties { leadingFields?.content ?? BasicProperties() }

    /// Whether the content type is that of a signed body. The signature is not verified.
    package var looksSigned: Bool { content.contentType == AuthEnvelope.contentType }

    /// The message with the body, content type and encoding of `parts`.
    func replacingContent(with parts: MessageParts) -> RawMessage {
        guard let rest = leadingFields?.rest else { return self }
        let flags = bytes[properties.lowerBound] | Self.typeFlag | Self.encodingFlag
        var encoded = [flags, bytes[properties.lowerBound + 1]]
        for field in [parts.properties.contentType, parts.properties.contentEncoding] {
            let text = (field ?? "").utf8.prefix(255)
            encoded.append(UInt8(text.count))
            encoded += text
        }
        encoded += bytes[rest..<properties.upperBound]
        return RawMessage(properties: encoded, body: parts.body)
    }

    /// The content type and encoding, which directly follow the flags (AMQP 0-9-1, 4.2.6.1), and the offset after them.
    private var leadingFields: (content: BasicProperties, rest: Int)? {
        guard properties.count >= 2 else { return nil }
        var content = BasicProperties()
        var offset = properties.lowerBound + 2
        for flag in [Self.typeFlag, Self.encodingFlag] where bytes[properties.lowerBound] & flag != 0 {
            guard offset < properties.upperBound, offset + Int(bytes[offset]) < properties.upperBound else {
                return nil
            }
            let end = offset + 1 + Int(bytes[offset])
            let text = String(decoding: bytes[offset + 1..<end], as: UTF8.self)
            if flag == Self.typeFlag {
                content.contentType = text
            } else {
                content.contentEncoding = text
            }
            offset = end
        }
        return (content, offset)
    }
}
