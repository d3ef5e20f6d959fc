import CeleryWorker
import ChardIO
import Foundation

extension Endpoint {
    /// Decodes and validates the declared parameters. An unknown query parameter is an error, so that a misspelt filter
    /// is not ignored.
    func values(
        path: [String: Substring],
        query: Substring,
        head: RequestHead
    ) throws(Problem) -> [String: CeleryValue] {
        try checkConditions(of: head)
        let query = try queryItems(query)

        var values: [String: CeleryValue] = [:]
        for parameter in parameters {
            var text: String?
            switch parameter.location {
            case .path: if let raw = path[parameter.name] { text = try Self.decoded(raw) }
            case .query: text = query[parameter.name]
            case .header: text = head.header(parameter.name)
            }
            guard let text else { continue }

            let value = parameter.schema.value(of: text)
            if let violation = parameter.schema.violation(in: value) {
                let location = parameter.location == .header ? "header" : "parameter"
                throw Problem(.invalid, "the \(location) \(parameter.name) \(violation.reason)")
            }
            values[parameter.name] = value
        }
        return values
    }

    private func queryItems(_ query: Substring) throws(Problem) -> [String: String] {
        guard !query.isEmpty else { return [:] }
        let declared = parameters.filter { $0.location == .query }.map(\.name)
        var items: [String: String] = [:]
        for item in query.replacingBytes(of: "+", with: " ").split(ascii: "&") {
            let parts = item.split(ascii: "=", maxSplits: 1, omittingEmptySubsequences: false)
            let name = try Self.decoded(parts[0])
            guard declared.contains(name) else {
                let hint = Suggestion.text(for: name, among: declared)
                throw Problem(.invalid, "the query parameter \(name.prefix(100)) is unknown; \(hint)")
            }
            let value = try Self.decoded(parts.count > 1 ? parts[1] : "")
            guard items.updateValue(value, forKey: name) == nil else {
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
