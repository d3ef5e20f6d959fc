import CeleryWorker
import ChardIO

extension Schema {
    /// Where and why a value does not match a schema.
    struct Violation: Sendable, Hashable {
        /// The end of a sentence about the value, such as "must be a string".
        var reason: String
        /// The keys and indices that lead to the value.
        var path: [String] = []

        /// The path as a JSON pointer (RFC 6901).
        var pointer: String { path.map { "/" + Escape.jsonPointer($0) }.joined() }

        fileprivate func inside(_ step: String) -> Self { Self(reason: reason, path: [step] + path) }
    }

    /// Converts a parameter's text to the schema's type. Text that does not convert stays a string, and fails
    /// validation.
    func value(of text: String) -> CeleryValue {
        switch self {
        case .integer: Int(text).map(CeleryValue.int) ?? .string(text)
        case .number: Double(text).map(CeleryValue.double) ?? .string(text)
        case .boolean: Bool(text).map(CeleryValue.bool) ?? .string(text)
        case .named(_, _, let schema), .nullable(let schema): schema.value(of: text)
        default: .string(text)
        }
    }

    /// The first part of the value that does not match.
    func violation(in value: CeleryValue) -> Violation? {
        switch (self, value) {
        case (.nullable, .null):
            return nil
        case (.named(_, _, let schema), _), (.nullable(let schema), _):
            return schema.violation(in: value)
        case (.array(let schema, let count), .array(let items)) where count?.contains(items.count) ?? true:
            for (index, item) in items.enumerated() {
                if let violation = schema.violation(in: item) { return violation.inside(String(index)) }
            }
            return nil
        case (.map(let schema), .map(let map)):
            for (key, item) in map {
                if let violation = schema.violation(in: item) { return violation.inside(key) }
            }
            return nil
        case (.object(let properties), .map(let map)):
            return Self.violation(in: map, properties: properties)
        case (.oneOf(let schemas), _):
            guard let chosen = Self.variant(among: schemas, for: value) else { return mismatch }
            return chosen.violation(in: value)
        default:
            return accepts(scalar: value) ? nil : mismatch
        }
    }

    private var mismatch: Violation { Violation(reason: "must be \(expectation)") }

    /// Whether the value matches a schema that contains no other schemas.
    private func accepts(scalar value: CeleryValue) -> Bool {
        switch (self, value) {
        case (.any, _), (.boolean, .bool):
            return true
        case (.integer(let range), .int(let number)):
            return range?.contains(number) ?? true
        case (.number(let range), _):
            guard let number = value.doubleValue else { return false }
            return range?.contains(number) ?? number.isFinite
        case (.string(let length), .string(let text)):
            return length?.contains(text.unicodeScalars.count) ?? true
        case (.time, .string(let text)):
            return Self.isTime(text)
        case (.choice(let words), .string(let text)):
            return words.contains(text)
        default:
            return false
        }
    }

    /// The schema of a `oneOf` that applies to a value. An object of no known kind is checked against the first.
    static func variant(among schemas: [Schema], for value: CeleryValue) -> Schema? {
        let areObjects = schemas.first?.firstProperty != nil
        guard areObjects else { return schemas.first { $0.violation(in: value) == nil } }

        let identified = schemas.first { schema in
            guard let name = schema.firstProperty else { return false }
            return value[name] != nil
        }
        return identified ?? schemas.first
    }

    private static func violation(in map: CeleryMap, properties: [Property]) -> Violation? {
        for (key, item) in map {
            guard let property = properties.first(where: { $0.name == key }) else {
                let hint = Suggestion.text(for: key, among: properties.map(\.name))
                return Violation(reason: "is not a known property; \(hint)", path: [String(key.prefix(100))])
            }
            if let violation = property.schema.violation(in: item) { return violation.inside(key) }
        }

        guard let missing = properties.first(where: { $0.isRequired && map[$0.name] == nil }) else { return nil }
        return Violation(reason: "is missing", path: [missing.name])
    }

    /// Requires a time zone. `Timestamp` also reads a time without one, which clients would mean as local time.
    private static func isTime(_ text: String) -> Bool {
        let afterSeconds = text.utf8.dropFirst("YYYY-MM-DDThh:mm:ss".utf8.count)
        let hasZone = afterSeconds.contains { "Zz+-".utf8.contains($0) }
        return hasZone && Timestamp(iso: text.uppercased()) != nil
    }

    /// The property that identifies an object among the schemas of a `oneOf`.
    private var firstProperty: String? {
        switch self {
        case .named(_, _, let schema): schema.firstProperty
        case .object(let properties): properties.first?.name
        default: nil
        }
    }

    /// The accepted values in words.
    private var expectation: String {
        func bounds<Bound>(_ range: ClosedRange<Bound>?, prefix: String, suffix: String = "") -> String {
            guard let range else { return "" }
            return " \(prefix) \(range.lowerBound) to \(range.upperBound)\(suffix)"
        }

        return switch self {
        case .boolean: "true or false"
        case .integer(let range): "an integer" + bounds(range, prefix: "from")
        case .number(let range): "a number" + bounds(range, prefix: "from")
        case .string(let length): "a string" + bounds(length, prefix: "of", suffix: " characters")
        case .time: "a time with a zone, such as 2030-01-31T12:00:00Z"
        case .choice(let words): "one of \(words.joined(separator: ", "))"
        case .array(_, let count): "an array" + bounds(count, prefix: "of", suffix: " items")
        case .oneOf(let schemas): schemas.map(\.expectation).joined(separator: " or ")
        case .any, .map, .object, .named, .nullable: "an object"
        }
    }
}
