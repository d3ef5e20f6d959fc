import CeleryWorker

/// Writes a queues.yaml, with the description from `chard settings` above the first use of each setting.
struct SettingsWriter {
    /// Sections whose keys the user chooses, with their placeholders in `SettingsOverview`.
    private static let placeholders = ["queues": "Q", "tasks": "T", "beat.entries": "E"]
    /// A comment's line is broken before a word that would make it longer than this, not counting the space.
    private static let commentWidth = 118
    /// The words that YAML reads as a bool or as null.
    private static let reservedWords = ["true", "false", "yes", "no", "on", "off", "null", "y", "n"]

    /// Each setting's description, by its path in `SettingsOverview`.
    private let summaries = Dictionary(uniqueKeysWithValues: SettingsOverview.all().map { ($0.path, $0.key.summary) })
    private var explainedPaths: Set<String> = []
    private var lines = [
        "# Created by `chard init`. Run `chard settings` to list all settings, and `chard check` to test them."
    ]

    /// Returns the contents of a file with these settings.
    static func text(_ settings: CeleryMap) -> String {
        var writer = SettingsWriter()
        for (name, value) in settings {
            writer.lines.append("")
            writer.write(name, value, path: name, indent: "")
        }
        return writer.lines.joined(separator: "\n") + "\n"
    }

    /// Writes a setting, or a section with all its settings.
    ///
    /// - Parameter path: The setting's path in `SettingsOverview`.
    private mutating func write(_ name: String, _ value: CeleryValue, path: String, indent: String) {
        if let summary = summaries[path], explainedPaths.insert(path).inserted {
            writeComment(summary, indent: indent)
        }

        // A map is a section, unless it is the value of a setting.
        guard case .map(let map) = value, !map.isEmpty, summaries[path] == nil else {
            let text = value.stringValue.map(Self.scalar) ?? Self.inline(value)
            lines.append("\(indent)\(Self.scalar(name)): \(text)")
            return
        }

        lines.append("\(indent)\(Self.scalar(name)):")
        for (name, value) in map {
            write(name, value, path: "\(path).\(Self.placeholders[path] ?? name)", indent: indent + "  ")
        }
    }

    private mutating func writeComment(_ summary: String, indent: String) {
        var line = "\(indent)#"
        for word in summary.split(separator: " ") {
            if line.count + word.count > Self.commentWidth {
                lines.append(line)
                line = "\(indent)#"
            }
            line += " \(word)"
        }
        lines.append(line)
    }

    /// Returns a string as YAML. It is quoted if YAML would otherwise not read it as that string.
    private static func scalar(_ text: String) -> String {
        let isPlain = text.wholeMatch(of: /[A-Za-z][A-Za-z0-9_.-]*/) != nil
        return isPlain && !reservedWords.contains(text.lowercased()) ? text : inline(.string(text))
    }

    /// Returns a value as one line of YAML. JSON would not do, because YAML reads its exponents and its escapes for
    /// emoji differently.
    private static func inline(_ value: CeleryValue) -> String {
        String(decoding: YAMLEncoder.encode(value).dropLast(), as: UTF8.self)
    }
}
