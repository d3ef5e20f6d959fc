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
            "nobody knows whether the step \(step) took place: its run ended in the middle; look, and tell by inDoubt"
        case .notAvailable(let reason): "steps can't be remembered: \(reason)"
        case .unreadable(let step): "what is stored of the step \(step) is no answer of this kind"
        }
    }
}
