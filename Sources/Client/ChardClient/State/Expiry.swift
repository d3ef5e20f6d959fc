import ChardState

/// How long a session or an agent's state is kept. Every write restarts this time.
public enum Expiry: Sendable, Hashable {
    /// `state.session_ttl` for sessions. Agent states never expire by default.
    case `default`
    case after(Duration)
    case never

    /// The storage's form of this expiry.
    ///
    /// - Throws: `invalidValue` if the time is not positive.
    package var lifetime: Lifetime {
        get throws(SharedStateError) {
            switch self {
            case .default: return .standard
            case .never: return .forever
            case .after(let duration):
                guard duration > .zero else {
                    throw SharedStateError(.invalidValue, "the time to live must be positive, not \(duration)")
                }
                return .after(duration)
            }
        }
    }
}
