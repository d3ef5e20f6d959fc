import ChardMonitorModel

/// The conditions on arguments in the text of a search, such as `customer_id=5 city='New York'`.
package struct ArgumentSearch: Sendable, Hashable {
    struct Condition: Sendable, Hashable {
        var name: String
        /// The argument must have one of these values.
        var values: [ArgumentValue]
    }

    private(set) var conditions: [Condition] = []
    /// The rest of the text, for the full-text search.
    private(set) var words: [String] = []
    /// By task name, the parameters that can be passed by position.
    var signatures: [String: [String]] = [:]

    private static let maxConditions = 8

    /// - Throws: `PageError.badRequest` for an incomplete condition, or one on a redacted argument.
    init(_ text: String, _ redaction: Redaction) throws(PageError) {
        var scanner = ArgumentScanner(text)
        scanner.skipSpaces()
        while scanner.next != nil {
            // Each alternative reads ahead on its own copy of the scanner.
            var condition = scanner
            var phrase = scanner
            let name = String(decoding: condition.read(while: Self.isPartOfName), as: UTF8.self)
            if name.first?.isNumber == false, condition.take("=") {
                _ = condition.take("=")
                try add(name, condition.typed(), redaction)
                scanner = condition
            } else if let quoted = phrase.quoted() {
                words.append(String(decoding: quoted, as: UTF8.self))
                scanner = phrase
            } else {
                words.append(String(decoding: scanner.read { $0 > UInt8(ascii: " ") }, as: UTF8.self))
            }
            scanner.skipSpaces()
        }
    }

    private mutating func add(_ name: String, _ typed: ArraySlice<UInt8>?, _ redaction: Redaction) throws(PageError) {
        let shown = Format.short(name, 60)
        guard !redaction.isSecret(name.utf8) else {
            throw .badRequest("You cannot search by \(shown), because its values are redacted (monitor.redact).")
        }
        guard var value = typed else { throw .badRequest("The value of \(shown) lacks a closing quote or bracket.") }
        // Conditions may be separated by commas, as in a call: a=1, b=2
        if value.last == UInt8(ascii: ",") { value.removeLast() }
        guard !value.isEmpty else {
            throw .badRequest("\(shown)= needs a value. For an empty string, use \(shown)=''.")
        }
        guard conditions.count < Self.maxConditions else {
            throw .badRequest("A search can have at most \(Self.maxConditions) conditions on arguments.")
        }
        conditions.append(Condition(name: name, values: ArgumentValue.meanings(ofTyped: value)))
    }

    private static func isPartOfName(_ byte: UInt8) -> Bool {
        let character = Character(Unicode.Scalar(byte))
        return !character.isASCII || character.isLetter || character.isNumber || character == "_"
    }
}

extension TaskFilter {
    /// Sets `arguments` and `text` from what a user has typed.
    ///
    /// - Parameter signatures: By task name, the parameters that can be passed by position.
    package mutating func search(
        for typed: String?,
        redaction: Redaction,
        signatures: @autoclosure () -> [String: [String]]
    ) throws(PageError) {
        text = typed
        arguments = nil
        guard let typed, typed.contains("=") else { return }
        var search = try ArgumentSearch(typed, redaction)
        guard !search.conditions.isEmpty else { return }
        search.signatures = signatures()
        text = search.words.isEmpty ? nil : search.words.joined(separator: " ")
        arguments = search
    }
}
