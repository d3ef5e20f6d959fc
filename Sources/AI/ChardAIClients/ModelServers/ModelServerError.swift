import ChardIO

/// Why a model server gave no answer.
package enum ModelServerError: Error, Sendable, Hashable {
    /// It does not have the model; in its own words.
    case unknownModel(String)
    /// It says that the request is wrong: trying elsewhere, or again, would end the same way.
    case refused(status: Int, message: String)
    /// It does not let us in: its key is missing or wrong.
    case unauthorized(status: Int)
    /// The account has no credit or quota left.
    case quotaExhausted(status: Int, message: String)
    /// It answered that it failed, or that it has too much to do.
    ///
    /// - Parameter retryAfter: When to come again, if it says so.
    case failed(status: Int, message: String, retryAfter: Duration? = nil)
    /// It failed on this request, but then answered a minimal one, so the request is the likely cause.
    case failedOnRequest(String)
    /// It is still loading its model.
    case loading
    /// Nothing came for too long, or not all in time.
    case timedOut(after: Duration)
    /// The request was not sent, because there was no connection.
    case unreachable(String)
    /// The connection broke after the request was sent.
    case connectionLost(String)
    /// What came is no answer of such a server.
    case garbage(String)
}

extension ModelServerError {
    package var retryAfter: Duration? { if case .failed(_, _, let delay) = self { delay } else { nil } }
}

extension ModelServerError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .unknownModel(let message): "the server does not have the model: \(message)"
        case .refused(let status, let message): "the server rejected the request (\(status)): \(message)"
        case .unauthorized(let status): "the server rejected the API key (\(status)); check the instance's api_key"
        case .quotaExhausted(let status, let message):
            "the account's quota is exhausted (\(status)); check its plan and billing: \(message)"
        case .failed(let status, let message, _): "the server returned \(status): \(message)"
        case .failedOnRequest(let message):
            "the server failed on this request but answers others; check its format, tools, messages and options: "
                + message
        case .loading: "the server is still loading its model"
        case .timedOut(let limit): "the server did not respond within \(limit.inSeconds) s"
        case .unreachable(let reason): "the server can't be reached: \(reason)"
        case .connectionLost(let reason): "the connection to the server was lost: \(reason)"
        case .garbage(let reason): "the response is invalid: \(reason)"
        }
    }
}
