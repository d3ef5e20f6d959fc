/// A signing key or certificate cannot be used.
package struct SigningError: Error, Sendable, Hashable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}
