import OrderedCollections

// Swift can give a nested literal with mixed values, such as a filter, only the type `Any`.
//
// The public overloads that take such dictionaries have generic keys. With `String` keys, the compiler would choose
// them for plain literals too, in spite of `@_disfavoredOverload`, and `[40, 0.5]` would become two doubles.

extension CeleryValue {
    /// Converts anything `Encodable`, and arrays and dictionaries of it.
    ///
    /// - Throws: A `TypeError` for another value.
    package init(converting value: Any) throws {
        if let values = value as? [String: Any] {
            self = .map(try CeleryMap(converting: values))
        } else if let values = value as? [Any], type(of: value) != [UInt8].self {
            self = .array(try values.map(CeleryValue.init(converting:)))
        } else if let value = value as? any Encodable {
            self = try CeleryEncoder().encode(value)
        } else if let value = value as? any CeleryValueConvertible {
            self = value.celeryValue
        } else if case Optional<Any>.none = value {
            self = .null
        } else {
            throw ExceptionRecord.builtin("TypeError", "a \(type(of: value)) cannot be encoded; make it Encodable")
        }
    }
}

extension CeleryMap {
    package init(converting values: [some StringProtocol: Any]) throws {
        self.init(sorting: try values.mapValues(CeleryValue.init(converting:)))
    }
}
