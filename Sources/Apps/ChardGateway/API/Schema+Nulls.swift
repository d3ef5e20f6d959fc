import CeleryWorker

extension Schema {
    /// Removes the optional properties that are null. Many JSON libraries write null for a field that is not set.
    func withoutNulls(_ value: CeleryValue) -> CeleryValue {
        switch (self, value) {
        case (.named(_, _, let schema), _), (.nullable(let schema), _):
            return schema.withoutNulls(value)
        case (.oneOf(let schemas), _):
            return Self.variant(among: schemas, for: value)?.withoutNulls(value) ?? value
        case (.array(.any, _), _):
            return value
        case (.array(let schema, _), .array(let items)):
            return .array(items.map(schema.withoutNulls))
        case (.object(let properties), .map(var map)):
            for property in properties {
                guard let item = map[property.name] else { continue }
                if item.isNull, property.omitsNull {
                    map.removeValue(forKey: property.name)
                } else {
                    map[property.name] = property.schema.withoutNulls(item)
                }
            }
            return .map(map)
        default:
            return value
        }
    }
}

extension Schema.Property {
    /// Whether null in a request means that the property is absent.
    var omitsNull: Bool { !isRequired && schema.violation(in: .null) != nil }
}
