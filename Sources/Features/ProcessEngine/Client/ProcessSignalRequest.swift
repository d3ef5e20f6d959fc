public import CeleryProtocol

/// A signal that is sent together with a start.
public struct ProcessSignalRequest: Sendable, Hashable {
    /// The signal's name.
    public var name: String
    /// The result of the step that receives it.
    public var value: CeleryValue
    /// Of several signals with the same ID, only the first counts.
    public var id: String?

    /// Creates a signal from its name, value and ID.
    public init(_ name: String, _ value: CeleryValue = .null, id: String? = nil) {
        self.name = name
        self.value = value
        self.id = id
    }
}
