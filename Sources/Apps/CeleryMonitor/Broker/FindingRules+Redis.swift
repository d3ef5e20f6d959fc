import ChardAlerts
import ChardMonitorModel
import ChardRedisBroker

/// What needs attention on a Redis broker.
extension FindingRules {
    /// The share of `maxmemory` from which the server counts as nearly full.
    static let nearlyFull = 0.9

    static func redisServer(_ situation: Situation) -> [Finding] {
        guard let server = situation.broker.redis else { return [] }
        var findings = server.alarms.map { alarm in
            Finding(
                severity: .critical,
                text: "The broker is rejecting new tasks: \(alarm.text).",
                advice: alarm.advice,
                link: BrokerPage.path,
                alert: AlertKey(rule: BrokerAlarmRule.name, subject: alarm.text),
                explains: Finding.symptoms
            )
        }
        if let finding = redisMemory(server) { findings.append(finding) }
        if let finding = redisEviction(server) { findings.append(finding) }
        return findings + situation.broker.queues.filter { $0.state == QueuePicture.wrongType }.map(wrongKeyType)
    }

    /// Warns before the server is full. After that, an alarm reports it.
    private static func redisMemory(_ server: RedisServerState) -> Finding? {
        guard !server.isFull, (server.memoryShare ?? 0) >= nearlyFull, let memory = server.memoryText else {
            return nil
        }
        let effect =
            if server.mayEvictQueues {
                "deletes keys, including queues"
            } else if evictionPolicy(of: server) == "noeviction" {
                "rejects new tasks"
            } else {
                "deletes keys that have an expiry, such as results"
            }
        return Finding(
            severity: .warning,
            text: "The broker is nearly full: Redis uses \(memory).",
            advice: "At the limit it \(effect). Raise maxmemory, add workers, or let results expire sooner.",
            link: BrokerPage.path
        )
    }

    private static func redisEviction(_ server: RedisServerState) -> Finding? {
        guard server.mayEvictQueues else { return nil }
        let evicted = server.evictedKeys ?? 0
        return Finding(
            severity: evicted > 0 ? .critical : .warning,
            text: evicted > 0
                ? "Redis has evicted \(Format.number(evicted, "key")), so tasks may have been lost."
                : "Redis may delete queues when it is full.",
            advice: "Its maxmemory-policy is \(evictionPolicy(of: server)). Set it to noeviction.",
            link: BrokerPage.path
        )
    }

    private static func evictionPolicy(of server: RedisServerState) -> String { server.evictionPolicy ?? "noeviction" }

    private static func wrongKeyType(_ queue: QueuePicture) -> Finding {
        Finding(
            severity: .critical,
            text: "Queue \(queue.name) cannot hold messages: its key in Redis is not a list.",
            advice: "Another program uses the key. Rename the queue, or delete the key.",
            link: link(queue.name)
        )
    }

    /// Notes a missing append-only file. Only the Broker page shows this, because many installations accept the risk.
    static func redisPersistence(_ situation: Situation) -> [Finding] {
        guard situation.broker.redis?.hasAppendOnlyFile == false else { return [] }
        return [
            Finding(
                severity: .note,
                text: "Redis has no append-only file.",
                advice: "A crash loses the tasks that were sent since the last snapshot. Set appendonly to yes.",
                link: BrokerPage.path
            )
        ]
    }

    /// Notes about Celery's workers: queues that they share with Chard's, and messages of those that are offline.
    static func celeryWorkers(_ situation: Situation) -> [Finding] {
        let queues = situation.broker.queues
        var findings = [sharing(queues)].compactMap(\.self)
        if let held = situation.broker.redis?.heldByOthers, held > 0,
            queues.allSatisfy({ $0.knowsConsumers && $0.celeryConsumers.isEmpty })
        {
            findings.append(
                Finding(
                    severity: .note,
                    text: "Redis has \(count(held, "unacknowledged message")) of Celery workers that are not online.",
                    advice: "They return to their queues after visibility_timeout, by default an hour after they were "
                        + "taken. They may also belong to another app in this database.",
                    link: BrokerPage.path
                )
            )
        }
        return findings
    }

    /// Explains a quiet Chard worker. Nil unless Celery's and Chard's workers share one of the queues.
    static func sharing(_ queues: [QueuePicture]) -> Finding? {
        let shared = queues.filter { !$0.celeryConsumers.isEmpty && $0.consumers > $0.celeryConsumers.count }
        guard let first = shared.first else { return nil }
        let workers = Set(shared.flatMap(\.celeryConsumers)).sorted()
        let names = (shared.count == 1 ? "queue " : "queues ") + list(shared.map(\.name))
        return Finding(
            severity: .note,
            text: "Celery workers get the tasks of \(names) first.",
            advice: "Redis gives each new message to a Celery worker that has room for it. Chard's workers get tasks "
                + "only from a backlog. To move a queue to Chard, remove it from \(list(workers)).",
            link: shared.count == 1 ? link(first.name) : Section.queues.path
        )
    }
}
