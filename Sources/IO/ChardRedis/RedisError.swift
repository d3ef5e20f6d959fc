import ChardIO

/// Why a call to Redis has no answer. The description is one line without passwords.
package enum RedisError: Error, Sendable, Hashable {
    /// There is no connection. `reason` is what the last attempt ended with.
    case notConnected(endpoint: String, reason: String)
    /// The answer did not come in time; a command that was sent may still have been carried out.
    case timedOut(endpoint: String, command: String, after: Duration)
    /// The connection broke after the command was sent, so nobody knows whether it was carried out.
    case lost(endpoint: String, reason: String)
    /// The server does not accept the user or the password.
    case authenticationRefused(endpoint: String, message: String)
    /// The server's own error reply.
    case server(RedisServerError)
    /// What came is not what a Redis server says.
    case protocolError(endpoint: String, reason: String)
    /// EXEC answered nil: a watched key had changed, nothing was carried out.
    case transactionAborted
    /// The waiting task was cancelled.
    case cancelled
    /// More calls are waiting than the client's options allow.
    case tooManyCalls(limit: Int)
    /// The client was closed.
    case closed
}

extension RedisError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .notConnected(let endpoint, let reason): "no connection to Redis at \(endpoint): \(reason)"
        case .timedOut(let endpoint, let command, let limit):
            "Redis at \(endpoint) did not respond to \(command) within \(limit.inSeconds) s"
        case .lost(let endpoint, let reason): "lost the connection to Redis at \(endpoint): \(reason)"
        case .authenticationRefused(let endpoint, let message):
            """
            Redis at \(endpoint) rejected the login: \(message.dropLast(message.hasSuffix(".") ? 1 : 0)); check the \
            user and password in the result backend's URL
            """
        case .server(let error): "Redis returned an error: \(error)"
        case .protocolError(let endpoint, let reason): "Redis protocol error from the server at \(endpoint): \(reason)"
        case .transactionAborted: "Redis aborted the transaction because a watched key changed"
        case .cancelled: "the call to Redis was cancelled"
        case .tooManyCalls(let limit): "\(limit) calls are already waiting for Redis; try again when it responds"
        case .closed: "the Redis client is closed"
        }
    }

    /// The server's error, if that is what this is.
    package var serverError: RedisServerError? {
        if case .server(let error) = self { error } else { nil }
    }
}
