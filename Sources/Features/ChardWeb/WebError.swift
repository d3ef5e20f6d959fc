/// Why a server cannot start or cannot reach an identity provider, with the fix.
package struct WebError: Error, Sendable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}
