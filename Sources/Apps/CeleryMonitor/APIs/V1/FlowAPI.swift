import CeleryProtocol
import CeleryWorker
import ChardMonitorModel

/// `GET /api/v1/flow`: pauses, runtime rules and parked tasks.
enum FlowAPI: API {
    static let path = "/api/v1/flow"
    static let description = APIDescription(
        tag: "Queues",
        summary: "List pauses, rules set at runtime and parked tasks",
        schema: .list(
            "pauses",
            of: .schema([
                ("id", "string"),
                ("subject", "string"),
                ("queue", "string?"),
                ("task", "string?"),
                ("arguments", "object"),
                ("reason", "string"),
                ("who", "string"),
                ("since", "string"),
                ("until", "string?"),
            ]),
            more: ["rules": ["type": "array"], "lines": ["type": "array"], "bottlenecks": ["type": "array"]]
        )
    )

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let flow = try FlowControl(monitor.celery)
        let shown = RedactedFlow(flow, monitor.redaction)
        let snapshot = monitor.broker.picture

        let pauses = try await shown.pauses()
        let rules = try await flow.rules()
        let lines = try await shown.lines().filter { $0.task != nil }
        let bottlenecks = try await flow.bottlenecks().sorted { $0.key < $1.key }
        return .json([
            "pauses": .array(pauses.map(value)),
            "rules": .array(rules.map { ["task": .string($0.task), "definition": .string($0.definition)] }),
            "lines": .array(lines.map { value($0, in: snapshot) }),
            "bottlenecks": .array(bottlenecks.flatMap { queue, servers in servers.map { value($0, of: queue) } }),
        ])
    }

    private static func value(_ bottleneck: Bottleneck, of queue: String) -> CeleryValue {
        ["queue": .string(queue), "server": .string(bottleneck.server), "cause": .string(bottleneck.cause.rawValue)]
    }

    private static func value(_ line: FlowControl.Line, in snapshot: BrokerPicture) -> CeleryValue {
        [
            "task": CeleryValue(line.task),
            "key": .string(line.key),
            "queue": .string(line.queue),
            "rate_limited": .bool(line.isRateLimited),
            "waits_for": .string(line.reason.rawValue),
            "running": .int(line.running),
            "waiting": .int(snapshot.queue(line.holdingQueue)?.ready ?? 0),
        ]
    }

    private static func value(_ pause: Pause) -> CeleryValue {
        [
            "id": .string(pause.id),
            "subject": .string(pause.subject),
            "queue": CeleryValue(pause.queue),
            "task": CeleryValue(pause.task),
            "arguments": .map(CeleryMap(uniqueKeysWithValues: pause.arguments.map { ($0, .string($1)) })),
            "reason": .string(pause.reason),
            "who": .string(pause.who),
            "since": .string(pause.since.iso),
            "until": CeleryValue(pause.until?.iso),
        ]
    }
}
