import ChardSettings

/// Lists every setting that this program reads. The settings' readers record them while they read an example, so none
/// can be missing.
enum SettingsOverview {
    struct Setting: Sendable, Hashable {
        /// The setting's path, such as `queues.Q.concurrency`. A capital letter stands for a name of the user's choice.
        let path: String
        let key: ConfigKey

        /// The environment variable that overrides the setting, or nil unless the setting is a single value.
        var environment: String? {
            guard key.isScalar else { return nil }
            return key.environment ?? ConfigKeys.environmentName(of: path)
        }
    }

    /// A settings file that makes every reader run. It has one entry in each map of user-chosen names, and the keys
    /// without which a reader skips the others.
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

    /// Returns the settings in the order in which they are read.
    static func all() -> [Setting] {
        let context = SettingsContext(file: "", environment: [:], overrides: [:])
        context.sections = []
        read(example, context: context)

        let sections = context.sections ?? []
        let sectionPaths = Set(sections.map(\.path))
        var seenPaths: Set<String> = []
        var settings: [Setting] = []
        for section in sections {
            for key in section.known {
                let path = SettingsReader.join(section.path, key.name)
                let isSection = sectionPaths.contains { $0 == path || $0.hasPrefix(path + ".") }
                if !isSection, seenPaths.insert(path).inserted {
                    settings.append(Setting(path: path, key: key))
                }
            }
        }
        return settings
    }
}
