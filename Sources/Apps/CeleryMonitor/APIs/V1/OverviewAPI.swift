import CeleryProtocol
import ChardAlerts
import ChardHistory
import ChardIO
import ChardMonitorModel
import ChardRedisBroker
import OrderedCollections

/// `GET /api/v1/overview`: the whole in a few figures, of the last five minutes.
enum OverviewAPI: API {
    static let path = "/api/v1/overview"
    static let span = 300.0
    static let description = APIDescription(
        tag: "Overview",
        summary: "Get summary metrics",
        details: "Task metrics cover the last five minutes. Times are in seconds. `waiting` is only the time in the "
            + "worker. `queue_time` includes the broker, for the tasks whose time of sending is known.",
        schema: .schema(
            [
                ("time", "number"), ("workers", "object"), ("tasks", "object"), ("runtime", "object?"),
                ("waiting", "object?"), ("queue_time", "object?"), ("queues", "object"), ("alerts", "object"),
                ("history", "object"), ("status", "object"), ("dependencies", "array"),
            ],
            items: ["dependencies": dependencySchema]
        )
    )
    private static let dependencySchema = CeleryValue.schema([
        ("id", "string"), ("name", "string"), ("state", "string"), ("summary", "string"), ("problem", "string?"),
        ("advice", "string"), ("checked", "number?"), ("since", "number?"),
    ])

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let now = WallClock.seconds
        let bucket = try await monitor.history.total(from: now - span, to: now)
        let size = try await monitor.history.size()
        let (workers, picture) = (monitor.fleet.workers, monitor.broker.picture)
        let heldByCelery = picture.redis?.heldByOthers ?? 0
        let ready = picture.queues.map(\.ready).reduce(0, addingBounded)
        let unacknowledged = picture.queues.map(\.unacknowledged).reduce(heldByCelery, addingBounded)
        let firing = monitor.alerts.firing
        return .json([
            "time": .double(now),
            "workers": [
                "known": .int(workers.count), "alive": .int(workers.filter(\.isAlive).count),
                "active": .int(workers.filter(\.isAlive).compactMap(\.active).reduce(0, addingBounded)),
            ],
            "tasks": counts(bucket), "runtime": CeleryValue(bucket.runtime),
            "waiting": CeleryValue(bucket.waiting), "queue_time": CeleryValue(bucket.queueTime),
            "queues": [
                "known": .int(picture.queues.count),
                "ready": picture.time > 0 ? .int(ready) : .null,
                "unacknowledged": picture.isComplete ? .int(unacknowledged) : .null,
                "problem": CeleryValue(picture.problem), "time": .double(picture.time),
            ],
            "alerts": [
                "firing": .int(firing.count), "critical": .int(firing.filter { $0.severity == .critical }.count),
            ],
            "history": [
                "tasks": .int(size.tasks), "bytes": .int(size.bytes), "oldest": CeleryValue(size.oldest),
                "dropped": .int(size.dropped),
            ],
            "status": status(await monitor.verdict(now: now)),
            "dependencies": .array(monitor.dependencies.all.map(dependency)),
        ])
    }

    private static func status(_ verdict: Verdict) -> CeleryValue {
        [
            "level": .string(verdict.verdictClass == "good" ? "ok" : verdict.verdictClass),
            "headline": .string(verdict.verdictTitle), "advice": .string(verdict.verdictText),
            "link": CeleryValue(verdict.verdictLink), "effects": .array(verdict.effects.map { .string($0.text) }),
        ]
    }

    private static func dependency(_ status: DependencyStatus) -> CeleryValue {
        let condition = status.condition
        return [
            "id": .string(status.dependency.id.text), "name": .string(status.dependency.name),
            "state": .string(condition.state.rawValue), "summary": .string(condition.summary),
            "problem": CeleryValue(condition.problem), "advice": .string(condition.advice),
            "checked": CeleryValue(status.checked), "since": CeleryValue(status.since),
        ]
    }

    /// Workers say what they like.
    private static func addingBounded(_ first: Int, _ second: Int) -> Int {
        let (sum, overflow) = first.addingReportingOverflow(second)
        return overflow ? .max : sum
    }

    private static func counts(_ bucket: SeriesBucket) -> CeleryValue {
        [
            "sent": .int(bucket.sent), "received": .int(bucket.received), "started": .int(bucket.started),
            "succeeded": .int(bucket.succeeded), "failed": .int(bucket.failed), "retried": .int(bucket.retried),
            "revoked": .int(bucket.revoked), "rejected": .int(bucket.rejected),
        ]
    }
}
