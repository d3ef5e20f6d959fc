import ChardAIClients

extension ModelServerError {
    /// The statuses with which a proxy reports that it got no response. Those from 520 are Cloudflare's.
    private static let proxyStatuses = [502, 504, 520, 521, 522, 523, 524]

    /// What the error of a call says about the server.
    var symptom: Symptom {
        switch self {
        case .unknownModel, .refused, .failedOnRequest, .unauthorized, .quotaExhausted: .harmless
        case .unreachable, .loading: .rejected(reason: description, retryAfter: nil)
        case .failed(let status, _, _) where Self.proxyStatuses.contains(status): .suspect
        case .failed(let status, _, let retryAfter): Symptom(busyStatus: status, retryAfter: retryAfter) ?? .broken
        case .timedOut, .connectionLost, .garbage: .broken
        }
    }

    /// Why the server is down, if listing its models has ended with this error. It is nil after a response of the
    /// server itself, because calls may work without the list.
    var reasonToBeDown: String? {
        switch self {
        case .timedOut, .connectionLost: return description
        case .failed(429, _, _): return nil
        case .failed(let status, _, _) where Self.proxyStatuses.contains(status):
            return "its proxy cannot reach the server (HTTP \(status))"
        default:
            guard case .rejected(let reason, _) = symptom else { return nil }
            return reason
        }
    }
}
