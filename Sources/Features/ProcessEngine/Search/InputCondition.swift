import CeleryProtocol
import ChardIO

/// A condition on the input of a process: `customer_id=42`, `order.lines.0.id=7`.
package struct InputCondition: Sendable, Hashable, CustomStringConvertible {
    /// The name of the input, and the keys and list indexes below it.
    package let path: String
    package let value: String

    /// Parses `path=value`. Returns nil if the path or the `=` is missing.
    package init?(_ text: String) {
        let parts = text.split(ascii: "=", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.count == 2, !parts[0].isEmpty else { return nil }
        path = String(parts[0])
        value = String(parts[1])
    }

    package var description: String { "\(path)=\(value)" }

    /// The values that match: `1.50` also matches 1.5, and `"a"` also matches a.
    private var texts: Set<String> {
        let parsed = (try? JSONParser.parse(Array(value.utf8))).flatMap(InputKeys.text)
        return Set([value, parsed ?? value])
    }

    /// The index keys of which a matching process has one, if it has one of these names.
    func keys(of processes: [String], in project: String?) -> [Int] {
        processes.flatMap { process in
            texts.flatMap { text in
                InputKeys.candidates(process: process, project: project, path: path, text: text)
            }
        }
    }
}
