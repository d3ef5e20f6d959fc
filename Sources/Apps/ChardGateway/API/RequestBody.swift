import CeleryWorker
import Foundation

/// Parses and validates the JSON body of a request.
enum RequestBody {
    /// Returns the body if it matches the schema. An empty body counts as `{}`.
    ///
    /// - Parameter type: The request's `Content-Type`.
    static func parse(_ bytes: [UInt8], type: String?, _ schema: Schema, maxDepth: Int) throws(Problem) -> CeleryValue {
        var value = CeleryValue.map([:])
        if !bytes.isEmpty {
            guard let type, isJSON(type) else {
                throw Problem(.unsupportedMediaType, "send the body with Content-Type: application/json")
            }
            value = try json(bytes, maxDepth: maxDepth)
            try PortableJSON.check(value, parsedFrom: bytes)
            value = schema.withoutNulls(value)
        }

        guard let violation = schema.violation(in: value) else { return value }
        let subject = violation.path.isEmpty ? "the body" : violation.path.joined(separator: ".")
        throw Problem(.invalid, "\(subject) \(violation.reason)", pointer: violation.pointer)
    }

    private static func json(_ bytes: [UInt8], maxDepth: Int) throws(Problem) -> CeleryValue {
        do throws(JSONError) {
            return try JSONParser.parse(bytes, limits: DecodingLimits(maxBodyBytes: .max, maxDepth: maxDepth))
        } catch {
            if error.reason.contains("Unsupported type") {
                let rule = "an object with only the keys __type__ and __value__ is Celery's notation for a typed value"
                throw Problem(.invalid, "the body has an unknown __type__; \(rule), so rename or add a key")
            }
            if isDeeper(bytes, than: maxDepth) {
                throw Problem(.tooLarge, "the body is nested deeper than the client's limit of \(maxDepth) levels")
            }
            throw Problem(.malformed, "the body is \(error)")
        }
    }

    private static func isJSON(_ type: String) -> Bool {
        guard type != "application/json" else { return true }
        let name = type.prefix { $0 != ";" && $0 != " " }.lowercased()
        return name == "application/json" || (name.hasPrefix("application/") && name.hasSuffix("+json"))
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
