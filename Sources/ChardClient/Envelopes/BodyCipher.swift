/// Encrypts message bodies.
package protocol BodyCipher: Sendable {
    /// Sets the body, content type and content encoding, and hides the arguments in the headers. Leaves an encrypted
    /// message as it is.
    func encrypt(_ message: inout MessageParts) throws

    /// Restores the body, content type and content encoding. Other properties are neither passed in nor taken over.
    /// Leaves an unencrypted message as it is.
    func decrypt(_ message: inout MessageParts) throws
}

/// The message is intact, but this program cannot decrypt it yet.
package protocol TemporaryCipherError: Error {}
