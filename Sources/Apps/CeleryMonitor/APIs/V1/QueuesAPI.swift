import CeleryProtocol
import CeleryWorker
import ChardAdmin
import ChardMonitorModel
import OrderedCollections

/// `GET /api/v1/queues`: the queues as the broker tells of them.
enum QueuesAPI: API {
    static let path = "/api/v1/queues"
    static let description = APIDescription(
        tag: "Queues",
        summary: "List the queues and their broker metrics",
        details: "Unknown figures are null. On a Redis broker, queues also have `delayed`.",
        schema: .list(
            "queues",
            of: .schema([
                ("name", "string"), ("type", "string"), ("state", "string?"), ("ready", "integer?"),
                ("unacknowledged", "integer?"), ("consumers", "integer?"), ("published", "number?"),
                ("delivered", "number?"), ("acknowledged", "number?"), ("oldest", "number?"), ("leader", "string?"),
                ("members", "array"), ("policy", "string?"), ("bytes", "integer?"), ("priority", "integer?"),
                ("is_paused", "boolean"), ("paused", "integer"), ("waiting_for_slot", "integer"),
                ("waiting_for_rate_limit", "integer"), ("waiting_for_server", "integer"),
            ]),
            more: ["time": ["type": "number"], "problem": ["type": ["string", "null"]]]
        )
    )

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let (picture, held) = (monitor.broker.picture, monitor.holds.current)
        return .json([
            "time": .double(picture.time), "problem": CeleryValue(picture.problem),
            "queues": .array(picture.queues.map { value($0, held[$0.name]) }),
        ])
    }

    private static func value(_ queue: QueuePicture, _ held: HeldCounts.Counts) -> CeleryValue {
        let rates = queue.knownRates
        var fields: CeleryMap = [
            "name": .string(queue.name), "type": .string(queue.type), "state": CeleryValue(queue.state),
            "ready": CeleryValue(queue.knownReady), "unacknowledged": CeleryValue(queue.knownUnacknowledged),
            "consumers": CeleryValue(queue.knownConsumers), "published": CeleryValue(rates?.published),
            "delivered": CeleryValue(rates?.delivered), "acknowledged": CeleryValue(rates?.acknowledged),
            "oldest": CeleryValue(queue.oldest), "leader": CeleryValue(queue.leader),
            "members": .array(queue.members.map { .string($0) }), "policy": CeleryValue(queue.policy),
            "bytes": CeleryValue(queue.bytes), "priority": CeleryValue(queue.priority),
            "is_paused": .bool(queue.isPaused), "paused": .int(held.paused),
            "waiting_for_slot": .int(held.waitingForSlot),
            "waiting_for_rate_limit": .int(held.waitingForRate),
            "waiting_for_server": .int(held.waitingForServer),
        ]
        fields["delayed"] = queue.delayed.map(CeleryValue.int)
        return .map(fields)
    }
}
