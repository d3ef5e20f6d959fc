import CeleryProtocol
import ChardBroker
import ChardCrypto

/// The form in which a task's message is kept in Redis, encrypted like a result.
///
/// It is a line with the sizes of the exchange, the routing key and the properties, and then these and the body.
package enum StoredMessage {
    private static let newline = UInt8(ascii: "\n")

    package static func encode(
        exchange: String,
        routingKey: String,
        properties: ArraySlice<UInt8>,
        body: ArraySlice<UInt8>,
        keys: KeyRing?
    ) -> [UInt8] {
        let head = "\(exchange.utf8.count) \(routingKey.utf8.count) \(properties.count)\n\(exchange)\(routingKey)"
        var bytes: [UInt8] = []
        bytes.reserveCapacity(head.utf8.count + properties.count + body.count)
        bytes += head.utf8
        bytes += properties
        bytes += body
        return keys?.encrypt(bytes) ?? bytes
    }

    /// - Throws: `DecryptionError`, or `CeleryError` if the value has another form.
    package static func decode(_ stored: [UInt8]) throws -> DeliveryBatch {
        let bytes = try Ciphertext.decryptIfNeeded(stored)
        let line = bytes.prefix { $0 != newline }
        let sizes = String(decoding: line, as: UTF8.self).split(separator: " ").compactMap { UInt32($0) }.map(Int.init)
        guard sizes.count == 3, line.count + 1 + sizes.reduce(0, +) <= bytes.count else {
            throw CeleryError.unencodable("the stored message is damaged")
        }

        let exchange = line.count + 1..<line.count + 1 + sizes[0]
        let routingKey = exchange.upperBound..<exchange.upperBound + sizes[1]
        let properties = routingKey.upperBound..<routingKey.upperBound + sizes[2]
        return .single(
            bytes: bytes,
            redelivered: false,
            exchange: exchange,
            routingKey: routingKey,
            properties: properties,
            body: properties.upperBound..<bytes.count
        )
    }
}
