import Yams

extension WorkerConfiguration {
    /// Reports the settings that a Redis broker cannot honour.
    ///
    /// Most only cause a warning, so that one file can serve both brokers. An app's own settings cause none, because
    /// Celery ignores them on Redis too.
    func reportRabbitMQSettings(_ root: SettingsReader) {
        let keys = ConfigKeys.Root.self
        let queue = ConfigKeys.Queue.self
        let binding = ConfigKeys.Binding.self
        var ignored: [String] = []
        func note(_ reader: SettingsReader, _ key: ConfigKey, as name: String? = nil, unless neutral: String...) {
            guard reader.isSetByUser(key), !ignored.contains(name ?? reader.path(of: key)) else { return }
            if key.isScalar, let value = reader.value(key), (neutral + ["none"]).contains(value.text.lowercased()) {
                return
            }
            ignored.append(name ?? reader.path(of: key))
        }
        note(root.section(keys.broker, known: nil), ConfigKeys.Broker.heartbeat)
        let management = root.section(keys.management, known: nil)
        for key in ConfigKeys.Management.all { note(management, key, as: management.path) }
        note(root.section(keys.worker, known: nil), ConfigKeys.Worker.nativeDelayedDelivery, unless: "auto", "false")

        let section = root.section(keys.queues, known: nil)
        let queues = section.names.map { section.section(named: $0, known: nil) }
        let shared = [keys.defaults] + (catalogue.partitions == nil ? [] : [keys.partitions])
        for reader in shared.map({ root.section($0, known: nil) }) + queues {
            note(reader, queue.type, unless: "classic")
            for key in [queue.replication, queue.maxPriority, queue.messageTTL, queue.maxLength] { note(reader, key) }
            guard let arguments = reader.amqpArguments(queue.arguments) else { continue }
            let honoured = arguments["x-overflow"] == .string("reject-publish") ? ["x-overflow", "x-max-length"] : []
            for name in arguments.keys.sorted() where !honoured.contains(name) {
                note(reader, queue.arguments, as: "\(reader.path(of: queue.arguments)).\(name)")
            }
        }
        for reader in queues {
            note(reader, queue.durable, unless: "true")
            note(reader, queue.autoDelete, unless: "false")
            for case .section(let item) in reader.items(queue.bindings, known: binding.all) ?? [] {
                note(item, binding.durable, unless: "true")
                note(item, binding.autoDelete, unless: "false")
                for key in [binding.arguments, binding.exchangeArguments] { note(item, key) }
                guard let type = item.text(binding.type), QueueSettings.ExchangeType(rawValue: type.text) == nil
                else { continue }
                let message = "Redis has no exchanges of type \(type.quoted); use direct, topic or fanout"
                item.problem(message, binding.type, at: type)
            }
        }
        guard !ignored.isEmpty else { return }
        let names = ignored.prefix(8).joined(separator: ", ")
        let more = ignored.count > 8 ? " and \(ignored.count - 8) more" : ""
        root.context.warning("these settings need RabbitMQ and have no effect on a Redis broker: \(names)\(more)")
    }
}

extension SettingsReader {
    /// Whether the file, a variable or an option sets the key. The settings of an app have no position in a file.
    fileprivate func isSetByUser(_ key: ConfigKey) -> Bool {
        value(ofLayersAbove: key) != nil || node(key).map { $0.node.mark != nil && !$0.node.isNull } == true
    }
}
