/// Why an identity provider's keys cannot be loaded.
package struct WebError: Error, Sendable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}
