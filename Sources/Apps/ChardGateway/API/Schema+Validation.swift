import CeleryWorker

extension Schema {
    struct Violation: Sendable, Hashable {
        /// A predicate, such as "must be a string".
        var reason: String
        var path: [String] = []

        /// RFC 6901.
        var pointer: String { path.map { "/" + $0.replacing("~", with: "~0").replacing("/", with: "~1") }.joined() }

        fileprivate func inside(_ step: String) -> Self { Self(reason: reason, path: [step] + path) }
    }

    /// The value of a parameter's text.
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
        case (.any, _), (.boolean, .bool), (.nullable, .null): return nil
        case (.named(_, _, let schema), _), (.nullable(let schema), _): return schema.violation(in: value)
        case (.integer(let range), .int(let number)) where range?.contains(number) ?? true: return nil
        case (.number(let range), _) where value.doubleValue.map({ range?.contains($0) ?? $0.isFinite }) == true:
            return nil
        case (.string(let length), .string(let text)) where length?.contains(text.unicodeScalars.count) ?? true:
            return nil
        case (.time, .string(let text)) where Self.isTime(text): return nil
        case (.choice(let words), .string(let text)) where words.contains(text): return nil
        case (.array(let schema, let count), .array(let items)) where count?.contains(items.count) ?? true:
            for (index, item) in items.enumerated() {
                if let violation = schema.violation(in: item) { return violation.inside(String(index)) }
            }
            return nil
        case (.map(let schema), .map(let map)):
            for (key, item) in map { if let violation = schema.violation(in: item) { return violation.inside(key) } }
            return nil
        case (.object(let properties), .map(let map)): return Self.violation(in: map, properties)
        case (.oneOf(let schemas), _):
            guard let chosen = Self.variant(among: schemas, for: value) else { fallthrough }
            return chosen.violation(in: value)
        default: return Violation(reason: "must be \(expectation)")
        }
    }

    /// The schema of a `oneOf` that applies to a value. An object of no known kind is checked against the first.
    static func variant(among schemas: [Schema], for value: CeleryValue) -> Schema? {
        guard schemas.first?.firstProperty != nil else { return schemas.first { $0.violation(in: value) == nil } }
        return schemas.first { $0.firstProperty.map { value[$0] != nil } ?? false } ?? schemas.first
    }

    private static func violation(in map: CeleryMap, _ properties: [Property]) -> Violation? {
        for (key, item) in map {
            guard let property = properties.first(where: { $0.name == key }) else {
                let hint = Suggestion.text(for: key, among: properties.map(\.name))
                return Violation(reason: "is not a known property; \(hint)", path: [String(key.prefix(100))])
            }
            if let violation = property.schema.violation(in: item) { return violation.inside(key) }
        }
        return properties.first { $0.isRequired && map[$0.name] == nil }
            .map { Violation(reason: "is missing", path: [$0.name]) }
    }

    /// `Timestamp` also reads a time without a zone, which clients would mean as local time.
    private static func isTime(_ text: String) -> Bool {
        let zone = text.utf8.dropFirst(19).contains { "Zz+-".utf8.contains($0) }
        return zone && Timestamp(iso: text.uppercased()) != nil
    }

    private var firstProperty: String? {
        switch self {
        case .named(_, _, let schema): schema.firstProperty
        case .object(let properties): properties.first?.name
        default: nil
        }
    }

    private var expectation: String {
        func span(_ range: ClosedRange<Int>?, _ before: String, _ after: String = "") -> String {
            range.map { " \(before) \($0.lowerBound) to \($0.upperBound)\(after)" } ?? ""
        }
        return switch self {
        case .boolean: "true or false"
        case .integer(let range): "an integer" + span(range, "from")
        case .number(let range): "a number" + (range.map { " from \($0.lowerBound) to \($0.upperBound)" } ?? "")
        case .string(let length): "a string" + span(length, "of", " characters")
        case .time: "a time with a zone, such as 2030-01-31T12:00:00Z"
        case .choice(let words): "one of \(words.joined(separator: ", "))"
        case .array(_, let count): "an array" + span(count, "of", " items")
        case .oneOf(let schemas): schemas.map(\.expectation).joined(separator: " or ")
        case .any, .map, .object, .named, .nullable: "an object"
        }
    }
}
