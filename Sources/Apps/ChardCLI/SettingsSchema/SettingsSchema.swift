import ChardSettings

/// The JSON Schema of queues.yaml. Keys, types and ranges come from the readers, so they cannot drift apart.
struct SettingsSchema {
    private let sections: [String: [ConfigKey]]
    private let forms: [String: [SettingForm]]

    /// The alternatives to ``SettingsOverview/example``, for settings that have more than one form.
    private static let variants = [
        """
        tasks: {T: {http: "http://a", concurrency: 1, unique: true, debounce: 1, throttle: 1/s, fair: a}}
        defaults: {fair: a}
        queues: {Q: {fair: a}}
        beat: {entries: {E: {schedule: 1}}}
        """,
        "beat: {entries: {E: {schedule: {every: 1}}}}",
        "beat: {entries: {E: {schedule: {crontab: '* * * * *'}}}}",
        """
        beat:
          entries:
            E: {schedule: {crontab: {minute: 1, hour: 1, day_of_month: 1, month_of_year: 1, day_of_week: 1}}}
        """,
    ]

    /// Covers the sections that are registered.
    static func document() -> CeleryValue {
        let context = SettingsContext(file: "", environment: [:], overrides: [:])
        context.sections = []
        context.forms = [:]
        for text in [SettingsOverview.example] + variants { SettingsOverview.read(text, context: context) }
        var sections: [String: [ConfigKey]] = [:]
        for section in context.sections ?? [] { sections[section.path] = section.known }
        sections[""] = ConfigKeys.Root.all + SettingsSections.all.map { $0.key }

        var root = CeleryMap()
        root["$schema"] = "http://json-schema.org/draft-07/schema#"
        root["title"] = .string("queues.yaml of Chard \(ChardVersion.current)")
        let schema = SettingsSchema(sections: sections, forms: context.forms ?? [:])
        for (keyword, value) in schema.node(at: "").keywords { root[keyword] = value }
        // Top-level keys that start with x- hold YAML anchors.
        root["patternProperties"] = ["^x-": true]
        return .map(root)
    }

    private func node(at path: String) -> SchemaNode {
        var node = SchemaNode()
        for form in specificForms(at: path) { add(form, to: &node, path: path) }
        if let known = sections[path] { node.allowMap(properties(known, path: path), others: false) }
        // The readers treat a key without a value as not set.
        if !node.isEmpty { node.allowNull() }
        return node
    }

    /// Typed readers call the general ones, whose forms would accept too much.
    private func specificForms(at path: String) -> [SettingForm] {
        var own = forms[path] ?? []
        for general in [SettingForm.scalar, SettingForm.list] where own.count > 1 { own.removeAll { $0 == general } }
        return own
    }

    private func properties(_ known: [ConfigKey], path: String) -> CeleryMap {
        var properties = CeleryMap()
        for key in known {
            var keywords = node(at: SettingsReader.join(path, key.name)).keywords
            keywords["description"] = .string(key.summary)
            properties[key.name] = .map(keywords)
        }
        return properties
    }

    private func add(_ form: SettingForm, to node: inout SchemaNode, path: String) {
        switch form {
        case .scalar: node.allowScalar()
        case .flag: node.allowFlag()
        case .integer(let range): node.allowInteger(range)
        case .number(let range): node.allowNumber(range, units: "")
        case .duration(let range): node.allowDuration(range)
        case .size(let range): node.allowSize(range)
        case .choice(let words): node.allowChoice(words)
        case .pattern(let pattern): node.allowString(matching: pattern)
        case .words(let words):
            node.allowString(matching: words.joined(separator: "|"))
            node.allowListOfSame(mayBeEmpty: false)
        case .noneWord: node.allowString(matching: "none|None|NONE")
        case .falseWord: node.allowFalse()
        case .list:
            node.allowScalar()
            node.allowListOfSame()
        case .durations(let range):
            node.allowDuration(range)
            node.allowListOfSame(mayBeEmpty: false)
        case .items:
            let item = "\(path)[0]"
            node.allowScalar()
            node.allowMap(properties(sections[item] ?? [], path: item), others: false)
            node.allowListOfSame()
        case .anyList: node.allowAnyList()
        case .anyMap: node.allowMap(CeleryMap(), others: true)
        case .names(let example):
            // Only one of the examples has to name an entry.
            if example == nil, (forms[path] ?? []).count > 1 { return }
            var entry = example.map { self.node(at: SettingsReader.join(path, $0)) } ?? SchemaNode()
            if entry.isEmpty {
                entry.allowScalar()
                entry.allowNull()
            }
            // A section with fixed keys is sometimes read again without them.
            if sections[path] == nil { node.allowMap(CeleryMap(), others: .map(entry.keywords)) }
        }
    }
}
