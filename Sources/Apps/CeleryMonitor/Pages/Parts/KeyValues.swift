import CeleryProtocol
import ChardIO
import ChardMonitorModel
import OrderedCollections

/// Arguments, an input or a result as key-value pairs, for the partial `values.html`. Callers redact first.
struct KeyValues: Sendable {
    struct Pair: Sendable {
        /// A path such as `customer.name` or `lines[0]`. Nil for a value that stands alone.
        var valueKey: String?
        var valueText: String
        var isString: Bool
    }

    private(set) var valuePairs: [Pair] = []
    /// A note such as `12 more values are not shown`.
    private(set) var valuesOmitted: String?

    static let maxPairs = 100
    static let maxValueLength = 8000
    private static let maxTotalBytes = 32_000
    /// Values below this level are written on one line.
    private static let maxDepth = 4
    /// Lists and their elements stay on one line up to this length.
    private static let inlineLength = 80
    /// The characters that fit into a table cell.
    private static let lineLength = 120

    /// Whether a value is missing or shortened.
    var isPartial: Bool { valuesOmitted != nil || valuePairs.contains { $0.valueText.hasSuffix("…") } }

    /// Reads the reprs that events carry. Like all initializers here, it returns nil if there is nothing to show.
    ///
    /// - Parameter parameters: The names of the positional arguments, as far as they are known.
    init?(args: String?, kwargs: String?, parameters: [String] = []) {
        self.init(Self.entries(args: args, kwargs: kwargs, parameters))
    }

    /// Reads decoded arguments. Unlike the other initializers, it redacts them.
    init?(args: [CeleryValue], kwargs: CeleryMap, of task: String?, _ redaction: Redaction) {
        let args = LiteralText(.array(redaction.arguments(args, of: task)))
        let kwargs = LiteralText(redaction.value(.map(kwargs)))
        self.init(Self.entries(positional: args, redaction.parameters(of: task)) + Self.entries(kwargs))
    }

    /// Reads a Python repr or JSON.
    init?(text: String?) { self.init(Self.entries(text.map(LiteralText.init(parsing:)))) }

    init?(value: CeleryValue?) { self.init(Self.entries(value.map { LiteralText($0) })) }

    /// Flattens nested entries into pairs, depth first, up to the limits.
    private init?(_ entries: [Entry]) {
        guard !entries.isEmpty else { return nil }
        var bytes = 0
        var omitted = 0

        var pending = entries.reversed().map { (entry: $0, depth: 1) }
        while let (entry, depth) = pending.popLast() {
            guard valuePairs.count < Self.maxPairs, bytes < Self.maxTotalBytes else {
                omitted = pending.count + 1
                break
            }
            if depth < Self.maxDepth, let children = entry.children {
                pending += children.reversed().map { ($0, depth + 1) }
                continue
            }

            let text = entry.value.inline(limit: Self.maxValueLength)
            bytes += text.utf8.count
            let key = entry.key.isEmpty ? nil : Format.short(entry.key, 200)
            valuePairs.append(Pair(valueKey: key, valueText: text, isString: entry.isString))
        }
        if omitted > 0 { valuesOmitted = Format.number(omitted, "more value is", "more values are") + " not shown" }
    }

    // MARK: One line of HTML, for table cells

    static func line(args: String?, kwargs: String?, parameters: [String] = []) -> String {
        line(entries(args: args, kwargs: kwargs, parameters))
    }

    static func line(text: String?) -> String { line(entries(text.map(LiteralText.init(parsing:)))) }

    static func line(value: CeleryValue?) -> String { line(entries(value.map { LiteralText($0) })) }

    private static func line(_ entries: [Entry]) -> String {
        var parts: [String] = []
        var remaining = lineLength
        for entry in entries {
            guard remaining > 0 else {
                parts.append("…")
                break
            }
            let key = entry.isPositional ? "" : Format.short(entry.key, 40)
            let text = entry.value.inline(limit: entries.count == 1 ? lineLength : 48)
            remaining -= key.count + text.count + 2
            let label = key.isEmpty ? "" : "<i>\(Escape.html(key))</i> "
            parts.append("<span class=\"pair\">\(label)\(Escape.html(text))</span>")
        }
        return parts.joined(separator: " ")
    }

    // MARK: Entries

    /// A value with its path, which may still be split into several pairs.
    private struct Entry {
        var key: String
        var value: LiteralText
        /// Whether the key is only a number, because the parameter's name is unknown.
        var isPositional = false

        var isString: Bool { if case .string = value { true } else { false } }

        /// The entries of the value's parts, or nil if the value is shown in one row.
        var children: [Entry]? {
            let path = Format.short(key, 200)
            var isShort: Bool { value.inline(limit: inlineLength + 1).count <= inlineLength }
            switch value {
            case .map(let pairs) where !pairs.isEmpty && !(path.hasSuffix("]") && isShort):
                return pairs.map { Entry(key: path.isEmpty ? $0.key : "\(path).\($0.key)", value: $0.value) }
            case .list(let items) where !isShort:
                return items.enumerated().map { Entry(key: "\(path)[\($0.offset)]", value: $0.element) }
            default: return nil
            }
        }
    }

    private static func entries(args: String?, kwargs: String?, _ parameters: [String]) -> [Entry] {
        entries(positional: args.map(LiteralText.init(parsing:)), parameters)
            + entries(kwargs.map(LiteralText.init(parsing:)))
    }

    private static func entries(positional: LiteralText?, _ parameters: [String]) -> [Entry] {
        guard case .list(let items) = positional else { return entries(positional) }
        return items.enumerated().map { index, value in
            index < parameters.count
                ? Entry(key: parameters[index], value: value)
                : Entry(key: "arg \(index + 1)", value: value, isPositional: true)
        }
    }

    private static func entries(_ value: LiteralText?) -> [Entry] {
        switch value {
        case nil, .word(""): []
        case .list(let items) where items.isEmpty: []
        case .map(let pairs): pairs.map { Entry(key: $0.key, value: $0.value) }
        case let value?: [Entry(key: "", value: value)]
        }
    }
}
