import Yams

extension WorkerConfiguration {
    /// Reports the settings that a Redis broker cannot honour.
    ///
    /// Most only cause a warning, so that one file can serve both brokers. An app's own settings cause none, because
    /// Celery ignores them on Redis too.
    func reportRabbitMQSettings(_ root: SettingsReader) {
        let keys = ConfigKeys.Root.self
        var ignored = IgnoredSettings()
        ignored.note(root.section(keys.broker, known: nil), ConfigKeys.Broker.heartbeat)
        let management = root.section(keys.management, known: nil)
        for key in ConfigKeys.Management.all { ignored.note(management, key, as: management.path) }
        ignored.note(
            root.section(keys.worker, known: nil),
            ConfigKeys.Worker.nativeDelayedDelivery,
            unless: "auto",
            "false"
        )

        let section = root.section(keys.queues, known: nil)
        let queues = section.names.map { section.section(named: $0, known: nil) }
        let sharedKeys = [keys.defaults] + (catalogue.partitions == nil ? [] : [keys.partitions])
        for reader in sharedKeys.map({ root.section($0, known: nil) }) + queues {
            ignored.noteQueueArguments(reader)
        }
        for reader in queues {
            ignored.noteDeclaration(reader)
        }

        if let warning = ignored.warning { root.context.warning(warning) }
    }
}

/// Collects the settings that have no effect on a Redis broker.
private struct IgnoredSettings {
    private static let maxListedNames = 8

    private var names: [String] = []

    /// One warning for all the settings, or nil if there are none.
    var warning: String? {
        guard !names.isEmpty else { return nil }
        let listed = names.prefix(Self.maxListedNames).joined(separator: ", ")
        let more = names.count > Self.maxListedNames ? " and \(names.count - Self.maxListedNames) more" : ""
        return "these settings need RabbitMQ and have no effect on a Redis broker: \(listed)\(more)"
    }

    /// Adds a setting if the user has set it.
    ///
    /// - Parameters:
    ///   - reader: The setting's section.
    ///   - key: The setting.
    ///   - name: The name for the warning, or nil for the setting's path.
    ///   - neutral: Values that need no warning, because Redis behaves that way anyway. `none` is always one.
    mutating func note(_ reader: SettingsReader, _ key: ConfigKey, as name: String? = nil, unless neutral: String...) {
        let name = name ?? reader.path(of: key)
        guard reader.isSetByUser(key), !names.contains(name) else { return }
        if key.isScalar, let value = reader.value(key), (neutral + ["none"]).contains(value.text.lowercased()) {
            return
        }
        names.append(name)
    }

    /// Checks the settings that become a queue's arguments, in the section of a queue or of several queues' defaults.
    mutating func noteQueueArguments(_ reader: SettingsReader) {
        let keys = ConfigKeys.Queue.self
        note(reader, keys.type, unless: "classic")
        for key in [keys.replication, keys.maxPriority, keys.messageTTL, keys.maxLength] { note(reader, key) }

        guard let arguments = reader.amqpArguments(keys.arguments) else { return }
        let honoured = arguments["x-overflow"] == .string("reject-publish") ? ["x-overflow", "x-max-length"] : []
        for name in arguments.keys.sorted() where !honoured.contains(name) {
            note(reader, keys.arguments, as: "\(reader.path(of: keys.arguments)).\(name)")
        }
    }

    /// Checks a queue's durability and its bindings. An exchange type that Redis lacks is an error, not a warning.
    mutating func noteDeclaration(_ reader: SettingsReader) {
        let queue = ConfigKeys.Queue.self
        let binding = ConfigKeys.Binding.self
        note(reader, queue.durable, unless: "true")
        note(reader, queue.autoDelete, unless: "false")

        for case .section(let item) in reader.items(queue.bindings, known: binding.all) ?? [] {
            note(item, binding.durable, unless: "true")
            note(item, binding.autoDelete, unless: "false")
            for key in [binding.arguments, binding.exchangeArguments] { note(item, key) }
            if let type = item.text(binding.type), QueueSettings.ExchangeType(rawValue: type.text) == nil {
                let message = "Redis has no exchanges of type \(type.quoted); use direct, topic or fanout"
                item.problem(message, binding.type, at: type)
            }
        }
    }
}

extension SettingsReader {
    /// Whether the file, a variable or an option sets the key. The settings of an app have no position in a file.
    fileprivate func isSetByUser(_ key: ConfigKey) -> Bool {
        if value(ofLayersAbove: key) != nil { return true }
        guard let node = node(key)?.node else { return false }
        return node.mark != nil && !node.isNull
    }
}
