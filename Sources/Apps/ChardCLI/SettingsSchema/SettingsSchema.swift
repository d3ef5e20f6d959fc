import ChardSettings

/// Builds the JSON Schema of `queues.yaml`. Keys, types and ranges come from the settings' readers, so the schema
/// always agrees with them.
struct SettingsSchema {
    /// The keys of each section, by the section's path.
    private let sections: [String: [ConfigKey]]
    /// The forms that the readers have accepted, by the setting's path.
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

    /// Returns the schema for all registered sections.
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

    /// Returns the schema of the setting or section at a path.
    private func node(at path: String) -> SchemaNode {
        var node = SchemaNode()
        for form in specificForms(at: path) { add(form, to: &node, path: path) }
        if let keys = sections[path] { node.allowMap(properties(keys, path: path), others: false) }
        // The readers treat a key without a value as not set.
        if !node.isEmpty { node.allowNull() }
        return node
    }

    /// Returns a setting's forms without the general ones. Typed readers call the general readers, whose forms would
    /// accept too much.
    private func specificForms(at path: String) -> [SettingForm] {
        var specific = forms[path] ?? []
        for general in [SettingForm.scalar, SettingForm.list] where specific.count > 1 {
            specific.removeAll { $0 == general }
        }
        return specific
    }

    private func properties(_ keys: [ConfigKey], path: String) -> CeleryMap {
        var properties = CeleryMap()
        for key in keys {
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
        case .names(let example): addNamedEntries(example: example, to: &node, path: path)
        }
    }

    /// Allows a map whose keys the user chooses.
    ///
    /// - Parameter example: The name of an entry in the example, whose schema applies to all entries.
    private func addNamedEntries(example: String?, to node: inout SchemaNode, path: String) {
        // Only one of the examples has to name an entry.
        if example == nil, (forms[path] ?? []).count > 1 { return }
        // A section with fixed keys is sometimes read again without them.
        guard sections[path] == nil else { return }

        var entry = example.map { self.node(at: SettingsReader.join(path, $0)) } ?? SchemaNode()
        if entry.isEmpty {
            entry.allowScalar()
            entry.allowNull()
        }
        node.allowMap(CeleryMap(), others: .map(entry.keywords))
    }
}
