import ArgumentParser
import CeleryWorker
import ChardHTTP
import ChardServices

/// The option `--json`, for scripts. With it, notes go to standard error.
struct JSONOption: ParsableArguments {
    @Flag(name: [.customShort("j"), .long], help: "Print JSON instead of tables.")
    var json = false

    /// Prints a table as text or as JSON.
    ///
    /// - Parameter text: The message that replaces an empty table, except in JSON.
    func show(_ table: TextTable, orElse text: String? = nil) {
        if json {
            table.value.printAsJSON()
        } else if let text, table.isEmpty {
            print(text)
        } else {
            table.show()
        }
    }

    /// Rewords a subject with the manual's terms. JSON keeps the released wording, because scripts match it.
    func reworded(_ text: String) -> String {
        guard !json else { return text }
        return Self.terms.reduce(text) { text, term in text.replacing(term.released, with: term.plain) }
    }

    private static let terms = [
        (released: "broker rights", plain: "broker permissions"),
        (released: "result backend rights", plain: "result backend permissions"),
        (released: "consul rights", plain: "consul permissions"),
        (released: "queues for tasks that wait", plain: "delay queues"),
    ]

    /// Prints a remark beside the result.
    func note(_ text: String) {
        if json {
            StandardError.write("note: \(text)")
        } else {
            print("note: \(text)")
        }
    }
}

extension CeleryValue {
    /// Prints the value on one line, as kombu writes it.
    func printAsJSON() { print(ReplyText.plain(self)) }

    /// Creates a map of strings, in the given order.
    init(texts: KeyValuePairs<String, String>) {
        self = .map(CeleryMap(uniqueKeysWithValues: texts.map { ($0.key, .string($0.value)) }))
    }

    init(_ value: JSONValue) {
        switch value {
        case .null: self = .null
        case .bool(let flag): self = .bool(flag)
        case .integer(let number): self = .int(number)
        case .number(let number): self = .double(number)
        case .string(let text): self = .string(text)
        case .array(let values): self = .array(values.map { CeleryValue($0) })
        case .object(let values):
            self = .map(CeleryMap(uniqueKeysWithValues: values.map { ($0.key, CeleryValue($0.value)) }))
        }
    }
}
