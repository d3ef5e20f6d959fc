import CeleryWorker
import ChardWeb

/// Reads a result document for a response. A value that `CeleryValue` cannot hold unchanged is passed on as its JSON text:
/// one that is nested too deeply, or has the app's own `__type__`, a lone surrogate or canonically equivalent keys.
enum VerbatimResult {
    /// The kind of token that may come next in valid JSON.
    private enum Expected {
        case value
        case key
        case colon
        /// A comma, a closing bracket, or the end of the text.
        case separator
    }

    /// - Throws: If the text is not a JSON object with a status.
    static func meta(json bytes: [UInt8]) throws(GatewayError) -> ResultMeta {
        if let meta = exact(bytes).flatMap(ResultMeta.init) { return meta }

        guard let text = strictText(bytes) else { throw GatewayError("it is not JSON") }
        let parts = members(of: text)
        guard var meta = ResultMeta(.map(parts.mapValues { exact($0) ?? verbatim($0) })) else {
            throw GatewayError("it has no status")
        }
        if meta.status.isException, let exception = parts["result"] {
            meta.result = .map(members(of: exception).mapValues { (try? JSONParser.parse($0)) ?? verbatim($0) })
        }
        return meta
    }

    /// Parses JSON, unless parsing would change it.
    private static func exact(_ bytes: [UInt8]) -> CeleryValue? {
        guard let value = try? JSONParser.parse(bytes), PortableJSON.textProblem(in: bytes) == nil else { return nil }
        return value
    }

    /// Wraps JSON text in a `bigInt`, whose text `JSONWriter` copies as it is. The value is fit only for being written.
    private static func verbatim(_ text: [UInt8]) -> CeleryValue { .bigInt(String(decoding: text, as: UTF8.self)) }

    /// The text of each member of a valid JSON object. Empty for any other valid JSON.
    private static func members(of bytes: [UInt8]) -> OrderedDictionary<String, [UInt8]> {
        var members: OrderedDictionary<String, [UInt8]> = [:]
        JSONTokens(bytes).forEachMember { name, value in
            guard let key = try? JSONParser.parse(bytes, range: name).stringValue else { return }
            members[key] = Array(bytes[value])
        }
        return members
    }

    /// Rewrites Python's JSON as `StrictJSON`, and on one line, which server-sent events need. Returns nil if the JSON
    /// is invalid.
    private static func strictText(_ bytes: [UInt8]) -> [UInt8]? {
        var text: [UInt8] = []
        var openBrackets: [Unicode.Scalar] = []
        var expected: Expected = .value
        var previous: Unicode.Scalar = " "
        for token in JSONTokens(bytes) {
            let first = Unicode.Scalar(bytes[token.lowerBound])
            var part = bytes[token]
            switch (first, expected) {
            case ("[", .value), ("{", .value):
                openBrackets.append(first)
                expected = first == "[" ? .value : .key
            case ("]", _), ("}", _):
                let opening: Unicode.Scalar = first == "]" ? "[" : "{"
                guard openBrackets.popLast() == opening, expected == .separator || previous == opening else {
                    return nil
                }
                expected = .separator
            case (",", .separator) where !openBrackets.isEmpty:
                expected = openBrackets.last == "[" ? .value : .key
            case (":", .colon):
                expected = .value
            case ("\"", .key), (_, .value):
                guard let scalar = try? JSONParser.parse(bytes, range: token) else { return nil }
                if case .double(let number) = scalar, !number.isFinite { part = StrictJSON.bytes(scalar)[...] }
                expected = expected == .key ? .colon : .separator
            default:
                return nil
            }
            text += part
            previous = first
        }
        return openBrackets.isEmpty && expected == .separator ? text : nil
    }
}
