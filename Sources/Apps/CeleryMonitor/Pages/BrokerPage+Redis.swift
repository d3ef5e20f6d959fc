import ChardMonitorModel
import ChardRedisBroker

extension BrokerPage {
    /// The page of a Redis broker, which has one server instead of nodes.
    static func model(_ server: RedisServerState, _ snapshot: BrokerPicture, address: String) -> Model {
        let situation = Situation(now: Format.now, broker: snapshot)
        let findings = FindingRules.redisServer(situation) + FindingRules.redisPersistence(situation)
        return Model(
            lead: "The Redis server that holds the queues.",
            figures: [
                memoryFigure(server), evictionFigure(server), connectionsFigure(server), queuesFigure(server, snapshot),
            ],
            findings: findings.map(FindingRow.init),
            facts: facts(server, snapshot, address: address),
            serverProblem: server.problem,
            problem: snapshot.problem,
            advice: snapshot.advice
        )
    }

    private static func memoryFigure(_ server: RedisServerState) -> Figure {
        let limit = server.memoryLimit.map { "of \(Format.bytes($0))" } ?? "no limit"
        let kind =
            if server.isFull {
                "critical"
            } else if (server.memoryShare ?? 0) >= FindingRules.nearlyFull {
                "warning"
            } else {
                ""
            }
        return Figure(
            "Memory",
            server.memoryUsed.map(Format.bytes) ?? "–",
            under: server.memoryUsed == nil ? "unknown" : limit,
            kind: kind
        )
    }

    private static func evictionFigure(_ server: RedisServerState) -> Figure {
        Figure(
            "Evicted keys",
            server.evictedKeys.map(Format.count) ?? "–",
            under: server.evictedKeys == nil ? "unknown" : "since the server started",
            kind: server.mayEvictQueues && (server.evictedKeys ?? 0) > 0 ? "critical" : ""
        )
    }

    private static func connectionsFigure(_ server: RedisServerState) -> Figure {
        Figure(
            "Connections",
            server.clients.map(Format.count) ?? "–",
            under: server.replicas.map { Format.number($0, "replica") } ?? "unknown"
        )
    }

    private static func queuesFigure(_ server: RedisServerState, _ snapshot: BrokerPicture) -> Figure {
        let isKnown = snapshot.time > 0
        let messages = snapshot.queues.reduce(0) { $0 &+ $1.ready &+ $1.unacknowledged &+ ($1.delayed ?? 0) }
        return Figure(
            "Queues",
            isKnown ? Format.count(snapshot.queues.count) : "–",
            under: isKnown ? Format.number(messages &+ server.heldByOthers, "message") : "unknown",
            path: Section.queues.path
        )
    }

    private static func facts(_ server: RedisServerState, _ snapshot: BrokerPicture, address: String) -> FactGroup {
        let isKnown = snapshot.time > 0
        return FactGroup(
            "Details",
            [
                ("Server", server.version),
                ("Address", address),
                ("Uptime", server.uptime.map { Format.duration(Double($0)) }),
                ("Eviction policy", server.evictionPolicy),
                ("Append-only file", server.hasAppendOnlyFile.map { $0 ? "on" : "off" }),
                ("Held by Celery workers", isKnown ? Format.number(server.heldByOthers, "message") : nil),
                ("Last updated", isKnown ? Format.time(snapshot.time).ago : "never"),
            ]
        )
    }
}
