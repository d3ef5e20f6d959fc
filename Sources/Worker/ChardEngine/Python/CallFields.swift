import CeleryProtocol

/// The fields of a call from Python. A value of the wrong type is an error, and never becomes a default.
struct CallFields {
    /// A field is missing, or has a value that the worker cannot use.
    struct Invalid: Error, CustomStringConvertible {
        let description: String
    }

    private let call: CeleryValue

    init(_ call: CeleryValue) { self.call = call }

    /// Converts a field with `read`. Returns nil if the field is missing or null, and throws if `read` returns nil.
    func optional<Value>(_ name: String, _ read: (CeleryValue) -> Value?) throws(Invalid) -> Value? {
        guard let value = call[name], !value.isNull else { return nil }
        guard let converted = read(value) else {
            throw Invalid(description: "the worker cannot use this \(value.pythonTypeName) as \(name)")
        }
        return converted
    }

    /// Converts a field with `read`, and throws if the field is missing or `read` returns nil.
    func required<Value>(_ name: String, _ read: (CeleryValue) -> Value?) throws(Invalid) -> Value {
        guard let value = try optional(name, read) else {
            throw Invalid(description: "the call has no \(name); use the chard_worker package of this worker's version")
        }
        return value
    }

    func text(_ name: String) throws(Invalid) -> String { try required(name) { $0.stringValue } }

    func flag(_ name: String) throws(Invalid) -> Bool { try required(name) { $0.boolValue } }

    /// Reads a string field as a case of an enum.
    func choice<Value: RawRepresentable<String>>(_ name: String) throws(Invalid) -> Value {
        try required(name) { $0.stringValue.flatMap(Value.init(rawValue:)) }
    }
}
