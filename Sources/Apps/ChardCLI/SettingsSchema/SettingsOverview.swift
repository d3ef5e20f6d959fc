import ChardSettings

/// Every setting that this program reads. The readers record them, so none can be missing.
enum SettingsOverview {
    struct Setting: Sendable, Hashable {
        /// As in `queues.Q.concurrency`, with a letter for a name of the user's choice.
        let path: String
        let key: ConfigKey

        /// The environment variable that overrides it; nil unless it is a single value.
        var environment: String? {
            key.isScalar ? key.environment ?? ConfigKeys.environmentName(of: path) : nil
        }
    }

    /// Has one entry in each map of user-chosen names, and the keys without which a reader skips the others.
    static let example = """
        defaults: {fair: &fair {key: a, weights: {V: 1}}}
        queues: {Q: {bindings: [{exchange: a}], fair: *fair}}
        tasks:
          T: {command: [a], concurrency: {limit: 1}, unique: {key: a}, debounce: {wait: 1}, throttle: {key: a}, fair: *fair}
        partitions: {}
        beat: {entries: {E: {schedule: {solar: {}}}}}
        consul: {upstreams: {S: 1}}
        shards: {servers: {S: {url: a}}}
        vectors: {stores: {S: {}}}
        inference: {instances: [{url: "http://a"}]}
        training: {recipes: {R: {command: [a]}}}
        autoscale: {services: {S: {}}}
        gateway: {environments: {E: {}}, routes: {R: {}}, clients: {C: {}}}
        monitor:
          brokers: {B: {url: a}}
          access: {users: {U: {password: a}}, tokens: {N: {token: aaaaaaaaaaaaaaaaaaaaaaaa}}, approvers: {R: {}}}
          alerts:
            rules: {oldest-message: {}}
            webhook: {url: "http://a"}
            email: {host: a, from: a@a, to: a@a, oauth: {token_url: a, client_id: a, client_secret: a}}
            subscriptions: {S: {webhook: {url: "http://a"}}}
        """

    /// Runs every reader on the text, so that the context records the sections and keys. Problems are ignored.
    static func read(_ text: String, context: SettingsContext) {
        let node = YAMLDocument.compose(text, context: context)
        _ = WorkerConfiguration(
            reading: SettingsReader(node, path: "", line: nil, known: ConfigKeys.Root.allowed, context: context),
            file: nil
        )
    }

    /// In the order in which they are read.
    static func all() -> [Setting] {
        let context = SettingsContext(file: "", environment: [:], overrides: [:])
        context.sections = []
        read(example, context: context)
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
