/// How long a document is kept after a write.
package enum Lifetime: Sendable, Hashable {
    /// The default of its kind.
    case standard
    case forever
    case after(Duration)

    /// Nil means forever.
    package func resolved(standard: Duration?) -> Duration? {
        switch self {
        case .standard: standard
        case .forever: nil
        case .after(let duration): duration
        }
    }
}
