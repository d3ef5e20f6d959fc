import ChardMonitorModel
import ChardRedisBroker

extension BrokerPage {
    /// The page of a Redis broker, which has one server instead of nodes.
    static func model(_ server: RedisServerState, _ picture: BrokerPicture, address: String) -> Model {
        let situation = Situation(now: Format.now, broker: picture)
        let findings = FindingRules.redisServer(situation) + FindingRules.redisPersistence(situation)
        let limit = server.memoryLimit.map { "of \(Format.bytes($0))" } ?? "no limit"
        let isKnown = picture.time > 0
        let messages = picture.queues.reduce(0) { $0 &+ $1.ready &+ $1.unacknowledged &+ ($1.delayed ?? 0) }
        return Model(
            lead: "The Redis server that holds the queues.",
            figures: [
                Figure(
                    "Memory",
                    server.memoryUsed.map(Format.bytes) ?? "–",
                    under: server.memoryUsed == nil ? "unknown" : limit,
                    kind: server.isFull
                        ? "critical" : server.memoryShare ?? 0 >= FindingRules.nearlyFull ? "warning" : ""
                ),
                Figure(
                    "Evicted keys",
                    server.evictedKeys.map(Format.count) ?? "–",
                    under: server.evictedKeys == nil ? "unknown" : "since the server started",
                    kind: server.mayEvictQueues && server.evictedKeys ?? 0 > 0 ? "critical" : ""
                ),
                Figure(
                    "Connections",
                    server.clients.map(Format.count) ?? "–",
                    under: server.replicas.map { Format.number($0, "replica") } ?? "unknown"
                ),
                Figure(
                    "Queues",
                    isKnown ? Format.count(picture.queues.count) : "–",
                    under: isKnown ? Format.number(messages &+ server.heldByOthers, "message") : "unknown",
                    path: Section.queues.path
                ),
            ],
            findings: findings.map(FindingRow.init),
            facts: FactGroup(
                "Details",
                [
                    ("Server", server.version),
                    ("Address", address),
                    ("Uptime", server.uptime.map { Format.duration(Double($0)) }),
                    ("Eviction policy", server.evictionPolicy),
                    ("Append-only file", server.hasAppendOnlyFile.map { $0 ? "on" : "off" }),
                    ("Held by Celery workers", isKnown ? Format.number(server.heldByOthers, "message") : nil),
                    ("Last updated", isKnown ? Format.time(picture.time).ago : "never"),
                ]
            ),
            serverProblem: server.problem,
            problem: picture.problem,
            advice: picture.advice
        )
    }
}
