import OrderedCollections

// Swift gives a nested literal with mixed values, such as a filter, no other type than `Any`.

extension CeleryValue {
    /// Converts anything `Encodable`, and arrays and dictionaries of it.
    ///
    /// - Throws: A `TypeError` for another value.
    package init(converting value: Any) throws {
        // Casts convert the elements of a collection, so they would turn bytes into a list.
        if let value = value as? any Encodable {
            self = try CeleryEncoder().encode(value)
        } else if let value = value as? any CeleryValueConvertible {
            self = value.celeryValue
        } else if let values = value as? [Any] {
            self = .array(try values.map(CeleryValue.init(converting:)))
        } else if let values = value as? [String: Any] {
            self = .map(try CeleryMap(converting: values))
        } else if case Optional<Any>.none = value {
            self = .null
        } else {
            throw ExceptionRecord.builtin("TypeError", "a \(type(of: value)) cannot be encoded; make it Encodable")
        }
    }
}

extension CeleryMap {
    package init(converting values: [String: Any]) throws {
        self.init(sorting: try values.mapValues(CeleryValue.init(converting:)))
    }
}
