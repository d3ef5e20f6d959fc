import CeleryWorker

/// Writes a queues.yaml, with the description from `chard settings` above the first use of each setting.
struct SettingsWriter {
    /// Sections whose keys the user chooses, with their placeholders in `SettingsOverview`.
    private static let named = ["queues": "Q", "tasks": "T", "beat.entries": "E"]

    private let summaries = Dictionary(uniqueKeysWithValues: SettingsOverview.all().map { ($0.path, $0.key.summary) })
    private var explained: Set<String> = []
    private var lines = [
        "# Created by `chard init`. Run `chard settings` to list all settings, and `chard check` to test them."
    ]

    static func text(_ settings: CeleryMap) -> String {
        var writer = SettingsWriter()
        for (name, value) in settings {
            writer.lines.append("")
            writer.write(name, value, path: name, indent: "")
        }
        return writer.lines.joined(separator: "\n") + "\n"
    }

    /// - Parameter path: The path in `SettingsOverview`.
    private mutating func write(_ name: String, _ value: CeleryValue, path: String, indent: String) {
        if let summary = summaries[path], explained.insert(path).inserted { explain(summary, indent) }
        guard case .map(let map) = value, !map.isEmpty, summaries[path] == nil else {
            lines.append("\(indent)\(Self.word(name)): \(value.stringValue.map(Self.word) ?? Self.inline(value))")
            return
        }
        lines.append("\(indent)\(Self.word(name)):")
        for (name, value) in map {
            write(name, value, path: "\(path).\(Self.named[path] ?? name)", indent: indent + "  ")
        }
    }

    private mutating func explain(_ summary: String, _ indent: String) {
        var line = "\(indent)#"
        for word in summary.split(separator: " ") {
            if line.count + word.count > 118 {
                lines.append(line)
                line = "\(indent)#"
            }
            line += " \(word)"
        }
        lines.append(line)
    }

    /// Quoted if YAML would not read it as a string.
    private static func word(_ name: String) -> String {
        let isPlain = name.wholeMatch(of: /[A-Za-z][A-Za-z0-9_.-]*/) != nil
        let words = ["true", "false", "yes", "no", "on", "off", "null", "y", "n"]
        return isPlain && !words.contains(name.lowercased()) ? name : inline(.string(name))
    }

    /// Not JSON, whose escapes for emoji and whose exponents YAML reads differently.
    private static func inline(_ value: CeleryValue) -> String {
        String(decoding: YAMLEncoder.encode(value).dropLast(), as: UTF8.self)
    }
}
