import CeleryProtocol
import ChardHistory
import ChardIO
import ChardMonitorModel
import OrderedCollections

/// `GET /api/v1/autoscaler`: what the autoscalers say, and the newest decisions.
enum AutoscalerAPI: API {
    static let path = "/api/v1/autoscaler"
    static let description = APIDescription(
        tag: "Overview",
        summary: "Get the status and decisions of the autoscalers",
        details: "The leader is listed first. Decisions are sorted newest first. Both survive a restart.",
        query: [
            .init(name: "service", text: "Only decisions for this service"),
            .init(name: "before", type: "number", text: "Only decisions before this Unix time"),
            .init(name: "limit", type: "integer", text: "1 to 1000 decisions (default 100)"),
        ],
        schema: .list(
            "autoscalers",
            of: .schema([
                ("name", "string"), ("heard", "number"), ("is_alive", "boolean"), ("is_leader", "boolean"),
                ("is_dry_run", "boolean"), ("services", "array"),
            ]),
            more: [
                "decisions": [
                    "type": "array",
                    "items": .schema([
                        ("time", "number"), ("autoscaler", "string"), ("service", "string"), ("from", "integer"),
                        ("to", "integer"), ("rule", "string"), ("reason", "string"), ("is_applied", "boolean"),
                        ("is_dry_run", "boolean"), ("error", "string?"), ("metrics", "object"),
                    ]),
                ]
            ]
        ),
        refusals: [400: "invalid argument"]
    )

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let now = WallClock.seconds
        let filter = DecisionFilter(
            service: request.text("service"),
            before: try request.number("before")
        )
        let limit = try request.integer("limit") ?? 100
        guard (1...1000).contains(limit) else { throw APIError.badRequest("limit must be from 1 to 1000") }
        return .json([
            "autoscalers": .array(try await monitor.history.autoscalers().map { value($0, now) }),
            "decisions": .array(try await monitor.history.decisions(filter, limit: limit).map(value)),
        ])
    }

    private static func value(_ status: AutoscalerStatus, _ now: Double) -> CeleryValue {
        [
            "name": .string(status.name), "heard": .double(status.heard), "is_alive": .bool(status.isAlive(at: now)),
            "is_leader": .bool(status.isLeader), "is_dry_run": .bool(status.isDryRun),
            "services": .array(status.services.map(value)),
        ]
    }

    private static func value(_ service: ScaledService) -> CeleryValue {
        [
            "name": .string(service.name), "queues": .array(service.queues.map { .string($0) }),
            "min": .int(service.minimum), "max": .int(service.maximum), "replicas": .int(service.replicas),
            "running": CeleryValue(service.running), "wanted": CeleryValue(service.wanted),
            "reason": .string(service.reason), "cooldown": .double(service.cooldown), "metrics": value(service.metrics),
        ]
    }

    private static func value(_ decision: DecisionRecord) -> CeleryValue {
        [
            "time": .double(decision.time), "autoscaler": .string(decision.autoscaler),
            "service": .string(decision.service), "from": .int(decision.from), "to": .int(decision.to),
            "rule": .string(decision.rule), "reason": .string(decision.reason),
            "is_applied": .bool(decision.isApplied), "is_dry_run": .bool(decision.isDryRun),
            "error": CeleryValue(decision.error), "metrics": value(decision.metrics),
        ]
    }

    private static func value(_ metrics: [String: Double]) -> CeleryValue {
        .map(
            CeleryMap(metrics.sorted { $0.key < $1.key }.map { ($0.key, .double($0.value)) }, uniquingKeysWith: { $1 })
        )
    }
}
