import CeleryProtocol

/// A message while its body is wrapped or unwrapped. The body is not compressed.
package struct MessageParts: Sendable {
    package var properties: BasicProperties
    package var body: [UInt8]

    package init(properties: BasicProperties, body: [UInt8]) { (self.properties, self.body) = (properties, body) }
}
