import CeleryWorker
import Foundation

extension Endpoint {
    /// Decodes and validates the declared parameters. An unknown query parameter is an error, so that a misspelt filter
    /// is not ignored.
    func values(path: [String: Substring], query: Substring, head: RequestHead) throws(Problem) -> [String: CeleryValue]
    {
        try checkConditions(of: head)
        let query = try queryItems(query)
        var values: [String: CeleryValue] = [:]
        for parameter in parameters {
            var text: String?
            switch parameter.place {
            case .path: if let raw = path[parameter.name] { text = try Self.decoded(raw) }
            case .query: text = query[parameter.name]
            case .header: text = head.header(parameter.name)
            }
            guard let text else { continue }
            let value = parameter.schema.value(of: text)
            if let violation = parameter.schema.violation(in: value) {
                let place = parameter.place == .header ? "header" : "parameter"
                throw Problem(.invalid, "the \(place) \(parameter.name) \(violation.reason)")
            }
            values[parameter.name] = value
        }
        return values
    }

    private func queryItems(_ query: Substring) throws(Problem) -> [String: String] {
        guard !query.isEmpty else { return [:] }
        let known = parameters.filter { $0.place == .query }.map(\.name)
        var items: [String: String] = [:]
        for item in query.replacing("+", with: " ").split(separator: "&") {
            let parts = item.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            let name = try Self.decoded(parts[0])
            guard known.contains(name) else {
                let hint = Suggestion.text(for: name, among: known)
                throw Problem(.invalid, "the query parameter \(name.prefix(100)) is unknown; \(hint)")
            }
            guard items.updateValue(try Self.decoded(parts.count > 1 ? parts[1] : ""), forKey: name) == nil else {
                throw Problem(.invalid, "the query parameter \(name) is repeated")
            }
        }
        return items
    }

    private static func decoded(_ text: Substring) throws(Problem) -> String {
        guard text.utf8.contains(UInt8(ascii: "%")) else { return String(text) }
        guard let decoded = String(text).removingPercentEncoding else {
            throw Problem(.malformed, "the URL is not percent-encoded UTF-8")
        }
        return decoded
    }
}

enum RequestBody {
    /// An empty body counts as `{}`.
    static func parse(_ bytes: [UInt8], type: String?, _ schema: Schema, maxDepth: Int) throws(Problem) -> CeleryValue {
        var value = CeleryValue.map([:])
        if !bytes.isEmpty {
            guard let type, isJSON(type) else {
                throw Problem(.unsupportedMediaType, "send the body with Content-Type: application/json")
            }
            do throws(JSONError) {
                value = try JSONParser.parse(bytes, limits: DecodingLimits(maxBodyBytes: .max, maxDepth: maxDepth))
            } catch {
                guard !error.reason.contains("Unsupported type") else {
                    let rule =
                        "an object with only the keys __type__ and __value__ is Celery's notation for a typed value"
                    throw Problem(.invalid, "the body has an unknown __type__; \(rule), so rename or add a key")
                }
                guard isDeeper(bytes, than: maxDepth) else { throw Problem(.malformed, "the body is \(error)") }
                throw Problem(.tooLarge, "the body is nested deeper than the client's limit of \(maxDepth) levels")
            }
            try PortableJSON.check(value, parsedFrom: bytes)
            value = schema.withoutNulls(value)
        }
        guard let violation = schema.violation(in: value) else { return value }
        let subject = violation.path.isEmpty ? "the body" : violation.path.joined(separator: ".")
        throw Problem(.invalid, "\(subject) \(violation.reason)", pointer: violation.pointer)
    }

    private static func isJSON(_ type: String) -> Bool {
        guard type != "application/json" else { return true }
        let name = type.prefix { $0 != ";" && $0 != " " }.lowercased()
        return name == "application/json" || name.hasPrefix("application/") && name.hasSuffix("+json")
    }

    private static func isDeeper(_ bytes: [UInt8], than limit: Int) -> Bool {
        var depth = 0
        for token in JSONTokens(bytes) {
            switch Unicode.Scalar(bytes[token.lowerBound]) {
            case "[", "{": depth += 1
            case "]", "}": depth -= 1
            default: break
            }
            if depth > limit { return true }
        }
        return false
    }
}
