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
            the step \(step) was interrupted and may or may not have taken effect; check it by hand, or pass an \
            inDoubt handler
            """
        case .notAvailable(let reason): "idempotent steps are unavailable: \(reason)"
        case .unreadable(let step): "the stored result of the step \(step) cannot be decoded as the expected type"
        }
    }
}
