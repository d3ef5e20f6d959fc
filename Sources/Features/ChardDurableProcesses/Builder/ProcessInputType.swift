public import CeleryProtocol

/// A type that inputs of processes can have.
public protocol ProcessInputType {
    /// The type's name in a definition, followed by `?` if it is optional.
    static var processInputType: String { get }
}

extension Int: ProcessInputType {
    public static var processInputType: String { "int" }
}

extension Double: ProcessInputType {
    public static var processInputType: String { "number" }
}

extension String: ProcessInputType {
    public static var processInputType: String { "string" }
}

extension Bool: ProcessInputType {
    public static var processInputType: String { "bool" }
}

extension Array: ProcessInputType {
    public static var processInputType: String { "list" }
}

extension Dictionary: ProcessInputType where Key == String {
    public static var processInputType: String { "map" }
}

extension CeleryValue: ProcessInputType {
    public static var processInputType: String { "any" }
}

extension Optional: ProcessInputType where Wrapped: ProcessInputType {
    public static var processInputType: String { Wrapped.processInputType + "?" }
}
