import Yams

/// One layer's flow control settings for a task. Each is nil if it is not set.
public struct FlowSettings: Sendable, Hashable {
    public var concurrency: OptionalSetting<ConcurrencyLimit>?
    public var unique: OptionalSetting<Uniqueness>?
    public var debounce: OptionalSetting<Debounce>?
    public var throttle: OptionalSetting<Throttle>?
    public var fair: OptionalSetting<Fairness>?

    public init() {}

    package init(reading reader: SettingsReader) {
        let keys = ConfigKeys.Task.self
        concurrency = Self.readRule(reader, key: keys.concurrency) { ConcurrencyLimit(reading: reader, below: $0) }
        unique = Self.readRule(reader, key: keys.unique) { Uniqueness(reading: reader, below: $0) }
        debounce = Self.readRule(reader, key: keys.debounce) { Debounce(reading: reader, below: $0) }
        throttle = Self.readRule(reader, key: keys.throttle, mayBeList: true) { Throttle(reading: reader, below: $0) }
        fair = Self.fair(reader)
    }

    static func fair(_ reader: SettingsReader) -> OptionalSetting<Fairness>? {
        readRule(reader, key: ConfigKeys.Queue.fair, mayBeList: true) { Fairness(reading: reader, below: $0) }
    }

    /// Reads one rule with `read`, unless its value is `none` or `false`, which turn off what a lower layer sets.
    private static func readRule<Value>(
        _ reader: SettingsReader,
        key: ConfigKey,
        mayBeList: Bool = false,
        _ read: (ConfigKey) -> Value?
    ) -> OptionalSetting<Value>? {
        reader.accept(key, .noneWord, .falseWord)
        let isList = mayBeList && reader.node(key)?.node.sequence != nil
        let isScalar = !reader.isMap(key) && !isList
        if isScalar, let value = reader.value(key), value.isNone || value.text == "false" { return .off }
        return read(key).map { .on($0) }
    }

    package var isEmpty: Bool { self == FlowSettings() }
}

/// The rules in effect for a task after all layers are merged.
package struct FlowRules: Sendable, Hashable {
    package var concurrency: ConcurrencyLimit?
    package var unique: Uniqueness?
    package var debounce: Debounce?
    package var throttle: Throttle?
    package var fair: Fairness?

    /// Describes the valid names of a shared rule, for error messages.
    package static let nameForm = "1 to 100 letters, digits, dots, hyphens or underscores"

    /// Whether tasks can share a rule under this name.
    package static func isName(_ text: String) -> Bool {
        (1...100).contains(text.utf8.count)
            && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0)) }
    }

    /// - Parameter queue: The queue's fairness, which the task's own replaces.
    package init(_ task: TaskOptions, _ settings: FlowSettings?, queue: Fairness? = nil) {
        concurrency = task.concurrency
        unique = task.unique
        debounce = task.debounce
        throttle = task.throttle
        fair = task.fair ?? queue
        if let settings { apply(settings) }
    }

    /// Overrides the rules with those that a higher layer sets or turns off.
    package mutating func apply(_ settings: FlowSettings) {
        if let concurrency = settings.concurrency { self.concurrency = concurrency.value }
        if let unique = settings.unique { self.unique = unique.value }
        if let debounce = settings.debounce { self.debounce = debounce.value }
        if let throttle = settings.throttle { self.throttle = throttle.value }
        if let fair = settings.fair { self.fair = fair.value }
    }

    package var isEmpty: Bool { concurrency == nil && unique == nil && debounce == nil && !isKeyed }

    /// Whether tasks with these rules wait in a `KeyedLine`.
    package var isKeyed: Bool { throttle != nil || fair != nil || concurrency?.name != nil }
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
