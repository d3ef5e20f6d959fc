import ChardSettings

/// Builds the JSON Schema of one value. Each `allow` method adds a form that the schema accepts.
///
/// A keyword constrains only values of its own type, so all forms fit into one schema. Editors report clearer errors
/// for that than for `anyOf`.
struct SchemaNode {
    private var types: [String] = []
    private var patterns: [String] = []
    /// If there are any, these are the only valid values.
    private var choices: [CeleryValue] = []
    /// Further keywords, such as `minimum` and `items`.
    private var constraints = CeleryMap()
    /// Whether the type `boolean` includes `true`. Some settings accept only `false`, which turns them off.
    private var allowsTrue = false

    /// Whether no form has been allowed yet.
    var isEmpty: Bool { types.isEmpty && choices.isEmpty }

    /// The finished schema.
    var keywords: CeleryMap {
        var keywords = CeleryMap()
        guard choices.isEmpty else {
            keywords["enum"] = .array(types.contains("null") ? choices + [CeleryValue.null] : choices)
            return keywords
        }

        if !types.isEmpty { keywords["type"] = .array(types.map(CeleryValue.string)) }
        if !patterns.isEmpty { keywords["pattern"] = .string("^(\(patterns.joined(separator: "|")))$") }
        if types.contains("boolean"), !allowsTrue { keywords["not"] = ["const": true] }
        for (keyword, value) in constraints { keywords[keyword] = value }
        return keywords
    }

    mutating func allowNull() { allow("null") }

    mutating func allowFalse() { allow("boolean") }

    mutating func allowScalar() {
        allow("string", "number", "boolean")
        allowsTrue = true
    }

    mutating func allowString(matching pattern: String) {
        allow("string")
        patterns.append(pattern)
    }

    /// Allows a bool in every spelling that the settings accept. Editors read YAML 1.2, in which `yes` and `on` are
    /// strings.
    mutating func allowFlag() {
        allow("boolean")
        allowsTrue = true
        allowInteger(0...1, quoted: "true|false|yes|no|on|off|0|1")
    }

    /// - Parameter quoted: A pattern for the strings that are accepted in place of an integer.
    mutating func allowInteger(_ range: ClosedRange<Int>, quoted: String = "[+-]?[0-9]+") {
        allow("integer")
        allowString(matching: quoted)
        constraints["minimum"] = .int(range.lowerBound)
        if range.upperBound < Int.max { constraints["maximum"] = .int(range.upperBound) }
    }

    /// - Parameter units: A pattern for the text that may follow the number.
    mutating func allowNumber(_ range: ClosedRange<Double>, units: String) {
        allow("number")
        allowString(matching: SettingForm.decimal + units)
        constraints["minimum"] = Self.number(range.lowerBound)
        constraints["maximum"] = Self.number(range.upperBound)
    }

    mutating func allowDuration(_ range: ClosedRange<Duration>) {
        allowNumber(range.lowerBound.secondsValue...range.upperBound.secondsValue, units: "(ms|s|m|h|d)?")
    }

    mutating func allowSize(_ range: ClosedRange<Int>) {
        allowNumber(Double(range.lowerBound)...Double(range.upperBound), units: " *([kKmMgG][iI]?[bB])?")
    }

    /// Allows these words, and the bools and numbers that YAML reads them as without quotes.
    mutating func allowChoice(_ words: [String]) {
        for word in words {
            choices.append(.string(word))
            if let flag = Bool(word) { choices.append(.bool(flag)) }
            if word.contains("."), let number = Double(word) { choices.append(.double(number)) }
        }
    }

    mutating func allowAnyList() { allow("array") }

    /// Allows a list whose items have the forms that were allowed so far.
    mutating func allowListOfSame(mayBeEmpty: Bool = true) {
        let item = keywords
        allow("array")
        constraints["items"] = .map(item)
        if !mayBeEmpty { constraints["minItems"] = 1 }
    }

    /// - Parameter others: The schema for the values of all other keys.
    mutating func allowMap(_ properties: CeleryMap, others: CeleryValue) {
        allow("object")
        if !properties.isEmpty { constraints["properties"] = .map(properties) }
        constraints["additionalProperties"] = others
    }

    private mutating func allow(_ typeNames: String...) {
        for name in typeNames where !types.contains(name) { types.append(name) }
    }

    /// Writes a whole number without a fraction.
    private static func number(_ value: Double) -> CeleryValue {
        Int(exactly: value).map(CeleryValue.int) ?? .double(value)
    }
}
