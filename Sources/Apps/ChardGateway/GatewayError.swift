/// Why the gateway cannot start, with the fix.
package struct GatewayError: Error, Sendable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}
