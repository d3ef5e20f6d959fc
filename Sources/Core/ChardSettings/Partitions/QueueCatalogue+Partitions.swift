import CeleryProtocol
import OrderedCollections

extension QueueCatalogue {
    /// All queues, those of the partitions last.
    public var allQueues: [QueueSettings] { queues + (partitions?.queues ?? []) }

    /// Whether the task goes to the partition of its agent. The task's own `queue`, and a queue's route that is its
    /// very name, win over patterns of `partitions.routes`.
    public func isPartitioned(_ task: String) -> Bool {
        guard let partitions, !goesToProcessQueue(task) else { return false }
        if let chosen = settings(forTask: task)?.queue { return chosen == partitions.exchange }
        if partitions.routes.contains(where: { $0.isExact && $0.text == task }) { return true }
        return partitions.routes.contains { !$0.isExact && $0.matches(task) } && !hasExactRoute(task)
    }

    /// The name of the queue that a message goes to.
    ///
    /// - Parameters:
    ///   - queue: What its sender chose; the exchange of the partitions stands for that of the agent.
    ///   - agent: Whose task it is, when the sender says so; it then goes to its partition in any case.
    ///   - session: The same for a session, except that it needs no partitions.
    ///   - headers: Custom headers of the message, where the agent may stand.
    /// - Throws: `CeleryError.noAgent` when it is to go to a partition and nothing says to which.
    package func destination(
        ofTask task: String,
        queue: String?,
        agent: String?,
        session: String? = nil,
        headers: CeleryMap,
        kwargs: @autoclosure () -> CeleryMap
    ) throws(CeleryError) -> String {
        guard let partitions else {
            if let agent {
                throw .noAgent("cannot send \(task) for \(agent): queues.yaml has no `partitions` section")
            }
            return queue ?? self.queue(forTask: task).name
        }
        if let agent = agent ?? session { return partitions.name(partitions.partition(of: agent)) }
        guard queue == partitions.exchange || queue == nil && isPartitioned(task) else {
            return queue ?? self.queue(forTask: task).name
        }
        let key = partitions.agentKey
        guard let agent = partitions.orderingKey(headers: headers, kwargs: kwargs()) else {
            throw .noAgent(
                "cannot send \(task): it is routed by agent ID, but has none; pass a string or an integer in the "
                    + "keyword argument or header \(key), or send it with an explicit agent ID or a session_id"
            )
        }
        return partitions.name(partitions.partition(of: agent))
    }
}

extension PartitionSettings {
    /// What decides a message's partition: its agent ID, or else its session ID. A header wins over an argument.
    package func orderingKey(headers: CeleryMap, kwargs: @autoclosure () -> CeleryMap) -> String? {
        if let agent = AgentID.text(headers[agentKey]) { return agent }
        let (kwargs, session) = (kwargs(), StateSettings.sessionKey)
        return AgentID.text(kwargs[agentKey]) ?? AgentID.text(headers[session]) ?? AgentID.text(kwargs[session])
    }
}

extension DraftArguments {
    /// The keyword arguments, parsed; empty where they cannot be.
    package var keywords: CeleryMap {
        switch self {
        case .values(_, let kwargs): return kwargs
        case .json(let bytes, _, let range):
            guard !range.isEmpty, case .map(let map)? = try? JSONParser.parse(bytes, range: range) else { return [:] }
            return map
        }
    }
}
