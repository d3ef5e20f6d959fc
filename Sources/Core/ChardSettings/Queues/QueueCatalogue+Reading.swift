import Yams

extension QueueCatalogue {
    /// Reads `defaults`, `queues` and `tasks` from the root of the settings.
    init(reading root: SettingsReader, worker: WorkerSettings) {
        let defaults = QueueDefaults(
            reading: root.section(ConfigKeys.Root.defaults, known: ConfigKeys.Queue.defaults),
            worker: worker
        )
        let section = root.section(ConfigKeys.Root.queues, known: nil)
        let queues = section.names.map { name in
            let reader = section.section(named: name, known: ConfigKeys.Queue.perQueue)
            if let objection = QueueNames.objection(to: name) {
                root.context.problem(objection, key: reader.path, line: reader.line)
            }
            return QueueSettings(name: name, reading: reader, defaults: defaults, worker: worker)
        }
        if root.node(ConfigKeys.Root.queues)?.node.mapping != nil, queues.isEmpty {
            root.problem(
                "must name at least one queue; leave it out for Celery's default queue",
                ConfigKeys.Root.queues
            )
        }
        Self.checkDeadLetterNames(queues, section)
        Self.checkRoutes(queues, section)
        let partitions = PartitionSettings(reading: root, defaults: defaults, worker: worker)
        partitions?.check(against: queues, root: root)
        let names = queues.map(\.name) + [defaults.queue.name] + [partitions?.exchange].compactMap { $0 }
        let tasks = Self.tasks(root, queues: names)
        self.init(queues: queues, tasks: tasks, defaultQueue: defaults.queue, partitions: partitions)
    }

    private static func tasks(_ root: SettingsReader, queues: [String]) -> [TaskSettings] {
        let section = root.section(ConfigKeys.Root.tasks, known: nil)
        return section.names.map { name in
            let reader = section.section(named: name, known: ConfigKeys.Task.all)
            let task = TaskSettings(name, reading: reader)
            if let queue = task.queue, !queues.contains(queue), let value = reader.value(ConfigKeys.Task.queue) {
                let hint = Suggestion.text(for: queue, among: queues)
                reader.problem("unknown queue \"\(queue)\"; \(hint)", ConfigKeys.Task.queue, at: value)
            }
            return task
        }
    }

    private static func checkDeadLetterNames(_ queues: [QueueSettings], _ section: SettingsReader) {
        let names = Set(queues.map(\.name))
        for queue in queues where queue.deadLetter && names.contains(queue.deadLetterQueue) {
            let name = queue.deadLetterQueue
            section.context.problem(
                "this is the dead-letter queue of \(queue.name), which needs no entry; choose another name",
                key: SettingsReader.join(section.path, name),
                line: section.line(of: name)
            )
        }
    }

    /// Two queues must not claim one route, and every route must be reachable.
    private static func checkRoutes(_ queues: [QueueSettings], _ section: SettingsReader) {
        var seen: [GlobPattern: String] = [:]
        // By what stands before the first `*`: thousands of queues are not compared with each other.
        var wide: [Substring: [(pattern: GlobPattern, queue: String, place: Int)]] = [:]
        for queue in queues {
            let key = SettingsReader.join(SettingsReader.join(section.path, queue.name), ConfigKeys.Queue.routes.name)
            let reader = section.section(named: queue.name, known: nil)
            let line = reader.line(of: ConfigKeys.Queue.routes.name)
            for pattern in queue.routes {
                // Nothing but a pattern with `*` covers others.
                let wider = pattern.text.prefixes.compactMap { start in
                    wide[start]?.first { $0.pattern.covers(pattern) }
                }.min { $0.place < $1.place }
                if pattern.text.isEmpty {
                    section.context.problem("a route must not be empty", key: key, line: line)
                } else if let owner = seen[pattern] {
                    let message =
                        owner == queue.name
                        ? "route \"\(pattern)\" is listed twice"
                        : "route \"\(pattern)\" already belongs to queue \(owner); a task can go to only one queue"
                    section.context.problem(message, key: key, line: line)
                } else if !pattern.isExact, let wider, wider.queue != queue.name {
                    section.context.problem(
                        "route \"\(pattern)\" is never reached, because \"\(wider.pattern)\" of queue "
                            + "\(wider.queue) matches first; "
                            + "put \(queue.name) above \(wider.queue)",
                        key: key,
                        line: line
                    )
                }
                guard seen[pattern] == nil else { continue }
                seen[pattern] = queue.name
                guard !pattern.isExact else { continue }
                wide[pattern.text.prefix { $0 != "*" }, default: []].append((pattern, queue.name, seen.count))
            }
        }
    }
}

extension String {
    /// All that it begins with, the shortest first.
    fileprivate var prefixes: [Substring] { indices.map { self[..<$0] } + [self[...]] }
}
