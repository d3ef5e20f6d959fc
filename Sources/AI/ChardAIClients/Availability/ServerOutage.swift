/// A call was not served because its server is unavailable. Calls to other servers are not affected.
package struct ServerOutage: Error, Sendable, CustomStringConvertible {
    /// The server's name in its ``ServerHealth``.
    package let server: String
    /// The error that a caller should see.
    package let cause: any Error
    /// How long the outage has lasted.
    package let duration: Duration
    /// Whether the server has only been silent so far, so that it may be slow instead of down.
    package let mayBeSlow: Bool
    /// The tenant that the call was for. Its task waits for the tenant, which may turn up on another server.
    package var tenant: Int?
    /// How much longer calls are held back, if that is known.
    package var retryAfter: Duration?
    /// Whether the server went down during this call, which may therefore be the cause.
    package var mayBeCausedByCall = false

    package init(server: String, cause: any Error, duration: Duration = .zero, mayBeSlow: Bool = false) {
        self.server = server
        self.cause = cause
        self.duration = duration
        self.mayBeSlow = mayBeSlow
    }

    package var description: String { "\(cause)" }
}
