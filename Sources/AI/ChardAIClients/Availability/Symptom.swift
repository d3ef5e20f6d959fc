/// What the error of a call says about its server.
package enum Symptom: Sendable, Equatable {
    /// Nothing is wrong with the server.
    case harmless
    /// The server did not accept the call, because it is busy or unreachable. The call ends with an outage, and similar
    /// calls pause.
    ///
    /// The reason must not vary between calls, because it identifies the outage in the log.
    case rejected(reason: String, retryAfter: Duration?)
    /// The server may be down. If a probe confirms that, the call ends with an outage.
    case suspect
    /// The server broke off the call, and may have crashed on it. The call keeps its error, and a probe starts.
    case broken

    /// The symptom of an HTTP status that asks the client to come back later, or nil for any other status.
    package init?(busyStatus status: Int, retryAfter: Duration?) {
        switch status {
        // Some hosted models report overload as 529.
        case 429, 529: self = .rejected(reason: "the server is busy (HTTP \(status))", retryAfter: retryAfter)
        case 503: self = .rejected(reason: "the server is busy or unavailable (HTTP 503)", retryAfter: retryAfter)
        default: return nil
        }
    }
}
