import CeleryProtocol

/// The decoded properties and the uncompressed body of a message that is being wrapped or unwrapped.
package struct MessageParts: Sendable {
    package var properties: BasicProperties
    package var body: [UInt8]

    package init(properties: BasicProperties, body: [UInt8]) {
        self.properties = properties
        self.body = body
    }
}
