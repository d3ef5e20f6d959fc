/// Every setting that this program reads, told by the readers themselves, so that none can be missing.
package enum SettingsOverview {
    package struct Setting: Sendable, Hashable {
        /// As in `queues.Q.concurrency`, with a letter for a name of the user's choice.
        package let path: String
        package let key: ConfigKey

        /// The variable that overrides it; nil for what no variable can carry.
        package var environment: String? {
            key.isScalar ? key.environment ?? ConfigKeys.environmentName(of: path) : nil
        }
    }

    /// Has one of each thing that users name.
    private static let example = """
        defaults: {}
        queues: {Q: {bindings: [{}]}}
        tasks: {T: {}}
        partitions: {}
        beat: {entries: {E: {schedule: {solar: {}}}}}
        consul: {upstreams: {S: {}}}
        shards: {servers: {S: {}}}
        vectors: {stores: {S: {}}}
        inference: {instances: [{}]}
        training: {recipes: {R: {}}}
        autoscale: {services: {S: {}}}
        monitor:
          brokers: {B: {}}
          access: {users: {U: {}}, tokens: {N: {}}, approvers: {R: {}}}
          alerts: {rules: {oldest-message: {}}, email: {oauth: {}, to: a}, subscriptions: {S: {}}}
        """

    /// In the order in which they are read.
    package static func all() -> [Setting] {
        let context = SettingsContext(file: "", environment: [:], overrides: [:])
        context.sections = []
        let node = YAMLDocument.compose(example, context: context)
        _ = WorkerConfiguration(
            reading: SettingsReader(node, path: "", line: nil, known: ConfigKeys.Root.allowed, context: context),
            file: nil
        )
        let sections = context.sections ?? []
        let paths = Set(sections.map(\.path))
        var seen: Set<String> = []
        return sections.flatMap { section in
            section.known.map { Setting(path: SettingsReader.join(section.path, $0.name), key: $0) }
        }.filter { setting in
            let isSection = paths.contains { $0 == setting.path || $0.hasPrefix(setting.path + ".") }
            return !isSection && seen.insert(setting.path).inserted
        }
    }
}
