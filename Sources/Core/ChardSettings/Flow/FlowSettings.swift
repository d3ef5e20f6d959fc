import Yams

/// One layer's flow control settings for a task: `concurrency`, `unique` and `debounce`. Each is nil if it is not set.
public struct FlowSettings: Sendable, Hashable {
    public var concurrency: OptionalSetting<ConcurrencyLimit>?
    public var unique: OptionalSetting<Uniqueness>?
    public var debounce: OptionalSetting<Debounce>?

    public init() {}

    package init(reading reader: SettingsReader) {
        let keys = ConfigKeys.Task.self
        concurrency = Self.setting(reader, keys.concurrency) { ConcurrencyLimit(reading: reader, below: $0) }
        unique = Self.setting(reader, keys.unique) { Uniqueness(reading: reader, below: $0) }
        debounce = Self.setting(reader, keys.debounce) { Debounce(reading: reader, below: $0) }
    }

    /// `none` and `false` turn off what a lower layer sets.
    private static func setting<Value>(
        _ reader: SettingsReader,
        _ key: ConfigKey,
        _ read: (ConfigKey) -> Value?
    ) -> OptionalSetting<Value>? {
        reader.accept(key, .noneWord, .falseWord)
        if !reader.isMap(key), let value = reader.value(key), value.isNone || value.text == "false" { return .off }
        return read(key).map { .on($0) }
    }

    package var isEmpty: Bool { self == FlowSettings() }
}

/// The rules in effect for a task after all layers are merged.
package struct FlowRules: Sendable, Hashable {
    package var concurrency: ConcurrencyLimit?
    package var unique: Uniqueness?
    package var debounce: Debounce?

    package init(_ task: TaskOptions, _ settings: FlowSettings?) {
        (concurrency, unique, debounce) = (task.concurrency, task.unique, task.debounce)
        if let settings { apply(settings) }
    }

    package mutating func apply(_ settings: FlowSettings) {
        if let concurrency = settings.concurrency { self.concurrency = concurrency.value }
        if let unique = settings.unique { self.unique = unique.value }
        if let debounce = settings.debounce { self.debounce = debounce.value }
    }

    package var isEmpty: Bool { concurrency == nil && unique == nil && debounce == nil }
}

extension SettingsReader {
    enum SectionOrValue {
        case section(SettingsReader)
        case value
    }

    /// A setting that is written as a single value or as a map; nil if it is not set.
    func sectionOrValue(_ key: ConfigKey, known: [ConfigKey]) -> SectionOrValue? {
        if value(ofLayersAbove: key) != nil { return .value }
        if let node = node(key)?.node, !node.isNull, node.mapping == nil { return .value }
        let section = section(key, known: known)
        return node(key) == nil || section.names.isEmpty ? nil : .section(section)
    }

    func isMap(_ key: ConfigKey) -> Bool { value(ofLayersAbove: key) == nil && node(key)?.node.mapping != nil }
}
