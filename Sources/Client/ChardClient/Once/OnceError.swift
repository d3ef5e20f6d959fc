/// A step of `TaskContext.once` that can't be run.
public enum OnceError: Error, Sendable, Hashable, CustomStringConvertible {
    /// The run that had begun it died, or was cancelled in its middle: it may have taken place, or not.
    case inDoubt(String)
    /// There is no Redis to remember it.
    case notAvailable(String)
    /// What is stored of it is no answer of this kind.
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
