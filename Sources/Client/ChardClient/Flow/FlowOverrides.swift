import CeleryProtocol
import ChardIO

/// The pauses and rules that were set at run time. These rules override those of queues.yaml.
package struct FlowOverrides: Sendable {
    struct Rule: Sendable {
        var pattern: GlobPattern
        /// The YAML as it was written.
        var definition: String
        var settings: FlowSettings
    }

    package private(set) var pauses: [Pause] = []
    private(set) var rules: [Rule] = []
    /// The task pattern of each pause.
    private var patterns: [GlobPattern?] = []

    package init() {}

    /// - Parameter texts: Keyed by `pause ID` and `task PATTERN`. Invalid entries are skipped.
    package init(_ texts: [String: String]) {
        for (name, text) in texts.sorted(by: { $0.key < $1.key }) {
            if let id = name.after(Self.pausePrefix) {
                guard let value = try? JSONParser.parse(Array(text.utf8)), let pause = Pause(id: id, value) else {
                    continue
                }
                pauses.append(pause)
            } else if let task = name.after(Self.taskPrefix), let settings = try? Self.settings(text, of: task) {
                rules.append(Rule(pattern: GlobPattern(task), definition: text, settings: settings))
            }
        }
        // An exact name takes precedence over a pattern.
        rules.sort { $0.pattern.isExact && !$1.pattern.isExact }
        pauses.sort { $0.since < $1.since }
        patterns = pauses.map { pause in pause.task.map { GlobPattern($0) } }
    }

    static let pausePrefix = "pause "
    static let taskPrefix = "task "

    /// - Parameter definition: YAML, as below `tasks.NAME` of queues.yaml.
    /// - Throws: `ConfigurationError` with everything that is wrong.
    static func settings(_ definition: String, of task: String) throws -> FlowSettings {
        let context = SettingsContext(file: "the rules of \(task)", environment: [:], overrides: [:])
        let node = YAMLDocument.compose(definition, context: context)
        let reader = SettingsReader(node, path: "", line: nil, known: ConfigKeys.Task.flow, context: context)
        let settings = FlowSettings(reading: reader)
        try context.throwProblems()
        return settings
    }

    /// The pauses and rules in one line, for the log. It has no argument values, because any may be a secret.
    package var summary: String {
        guard !isEmpty else { return "no pauses or runtime rules are in effect" }
        var parts: [String] = []
        if !pauses.isEmpty { parts.append("paused: \(Self.abbreviated(pauses.map(Self.subjectWithoutValues)))") }
        if !rules.isEmpty { parts.append("runtime rules set for: \(Self.abbreviated(rules.map(\.pattern.text)))") }
        return parts.joined(separator: "; ")
    }

    /// The ID lets an operator find the values with `chard flow`.
    private static func subjectWithoutValues(of pause: Pause) -> String {
        guard !pause.arguments.isEmpty else { return pause.subject }
        var shown = pause
        shown.arguments = pause.arguments.mapValues { _ in "***" }
        return "\(shown.subject) (ID \(pause.id))"
    }

    private static func abbreviated(_ names: [String]) -> String {
        let maxCount = 5
        let listed = names.prefix(maxCount).joined(separator: ", ")
        return names.count > maxCount ? "\(listed) and \(names.count - maxCount) more" : listed
    }

    package var isEmpty: Bool { pauses.isEmpty && rules.isEmpty }

    /// The rules of a task, those of queues.yaml included.
    package func rules(of task: String, _ configured: FlowRules?) -> FlowRules {
        var all = configured ?? FlowRules(TaskOptions(), nil)
        if let live = rules.first(where: { $0.pattern.matches(task) }) { all.apply(live.settings) }
        // Tasks that share a rule must agree on its limit.
        if let set = all.throttle?.name.flatMap(throttle(named:)) { all.throttle?.rates = set.rates }
        if let set = all.concurrency?.name.flatMap(concurrency(named:)) { all.concurrency?.limit = set.limit }
        return all
    }

    private func throttle(named name: String) -> Throttle? {
        rules.lazy.compactMap { $0.settings.throttle?.value }.first { $0.name == name }
    }

    private func concurrency(named name: String) -> ConcurrencyLimit? {
        rules.lazy.compactMap { $0.settings.concurrency?.value }.first { $0.name == name }
    }

    /// The pause that applies to a task now.
    package func pause(of task: String, in queue: String, at now: Int64, _ arguments: () -> FlowArguments) -> Pause? {
        for (index, pause) in pauses.enumerated() where !pause.isOfWholeQueue && !pause.isOver(at: now) {
            if let only = pause.queue, only != queue { continue }
            if let pattern = patterns[index], !pattern.matches(task) { continue }
            if pause.arguments.isEmpty { return pause }

            let given = arguments()
            if pause.arguments.allSatisfy({ name, value in given.has(name, value: value) }) { return pause }
        }
        return nil
    }

    package func isPaused(queue: String, at now: Int64) -> Bool {
        pauses.contains { $0.isOf(queue: queue) && !$0.isOver(at: now) }
    }

    /// Whether the pause is still in effect.
    package func holds(pause id: String, at now: Int64) -> Bool {
        pauses.contains { $0.id == id && !$0.isOver(at: now) }
    }
}

extension String {
    fileprivate func after(_ prefix: String) -> String? { removingBytePrefix(prefix).map(String.init) }
}
