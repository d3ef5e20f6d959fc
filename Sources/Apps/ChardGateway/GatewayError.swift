/// A failure of the gateway that is not a response to a client, such as a setting that prevents its start.
package struct GatewayError: Error, Sendable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}
