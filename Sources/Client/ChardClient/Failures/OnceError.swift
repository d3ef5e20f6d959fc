/// The reason why a step of `TaskContext.once` cannot be run.
public enum OnceError: Error, Sendable, Hashable, CustomStringConvertible {
    /// An earlier run died or was cancelled during the step, which may or may not have taken effect.
    case inDoubt(String)
    /// There is no Redis in which to record the step.
    case notAvailable(String)
    /// The step's stored result does not decode as the expected type.
    case unreadable(String)

    public var description: String {
        switch self {
        case .inDoubt(let step):
            """
            the step \(step) was interrupted and may or may not have taken effect; pass an inDoubt handler, or \
            check it and run `chard once resolve`
            """
        case .notAvailable(let reason): "idempotent steps are unavailable: \(reason)"
        case .unreadable(let step):
            "the step \(step) is done, but its result could not be stored or cannot be decoded as the expected type"
        }
    }
}
