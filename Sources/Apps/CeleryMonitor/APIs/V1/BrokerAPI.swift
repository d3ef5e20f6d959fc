import CeleryProtocol
import ChardHTTP
import ChardMonitorModel
import ChardRabbitMQManagement
import ChardRedisBroker
import OrderedCollections

/// `GET /api/v1/broker`: the nodes of RabbitMQ's cluster, or the Redis server.
enum BrokerAPI: API {
    static let path = "/api/v1/broker"
    static let description = APIDescription(
        tag: "Queues",
        summary: "List the broker's nodes and their metrics",
        details:
            "Sizes are in bytes and uptime is in seconds. The list is empty if the management API reports no nodes. "
            + "A Redis broker has `redis` instead of nodes.",
        schema: .list(
            "nodes",
            of: .schema([
                ("name", "string"), ("is_running", "boolean"), ("alarms", "array"), ("partitions", "array"),
                ("memory_used", "integer?"), ("memory_limit", "integer?"), ("disk_free", "integer?"),
                ("disk_free_limit", "integer?"), ("descriptors_used", "integer?"), ("descriptors_total", "integer?"),
                ("run_queue", "integer?"), ("uptime", "number?"), ("queues_led", "integer"), ("queues_held", "integer"),
            ]),
            more: [
                "time": ["type": "number"], "problem": ["type": ["string", "null"]],
                "version": ["type": ["string", "null"]], "cluster": ["type": ["string", "null"]],
                "redis": .schema([
                    ("alarms", "array"), ("memory_used", "integer?"), ("memory_limit", "integer?"),
                    ("eviction_policy", "string?"), ("evicted_keys", "integer?"), ("append_only", "boolean?"),
                    ("replicas", "integer?"), ("connections", "integer?"), ("uptime", "integer?"),
                    ("held_by_celery", "integer?"),
                ]),
            ]
        )
    )

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let picture = monitor.broker.picture
        var answer: CeleryMap = [
            "time": .double(picture.time),
            "problem": CeleryValue(picture.problem ?? picture.nodesProblem ?? picture.redis?.problem),
            "version": CeleryValue(picture.version), "cluster": CeleryValue(picture.clusterName),
            "nodes": .array(picture.nodes.map { value($0, picture) }),
        ]
        answer["redis"] = picture.redis.map { value($0, picture) }
        return .json(.map(answer))
    }

    private static func value(_ server: RedisServerState, _ picture: BrokerPicture) -> CeleryValue {
        [
            "alarms": .array(picture.alarms.map { .string($0) }), "memory_used": CeleryValue(server.memoryUsed),
            "memory_limit": CeleryValue(server.memoryLimit), "eviction_policy": CeleryValue(server.evictionPolicy),
            "evicted_keys": CeleryValue(server.evictedKeys),
            "append_only": server.hasAppendOnlyFile.map(CeleryValue.bool) ?? .null,
            "replicas": CeleryValue(server.replicas), "connections": CeleryValue(server.clients),
            "uptime": CeleryValue(server.uptime),
            "held_by_celery": picture.time > 0 ? .int(server.heldByOthers) : .null,
        ]
    }

    private static func value(_ node: RabbitMQManagement.Node, _ picture: BrokerPicture) -> CeleryValue {
        let queues = picture.queues(on: node.name)
        return [
            "name": .string(node.name), "is_running": .bool(node.running),
            "alarms": .array(node.alarmTexts.map { .string($0) }),
            "partitions": .array((node.partitions ?? []).map { .string($0) }),
            "memory_used": CeleryValue(node.memoryUsed), "memory_limit": CeleryValue(node.memoryLimit),
            "disk_free": CeleryValue(node.diskFree), "disk_free_limit": CeleryValue(node.diskFreeLimit),
            "descriptors_used": CeleryValue(node.descriptorsUsed),
            "descriptors_total": CeleryValue(node.descriptorsTotal), "run_queue": CeleryValue(node.runQueue),
            "uptime": CeleryValue(node.uptime.map { Double($0) / 1000 }), "queues_led": .int(queues.led),
            "queues_held": .int(queues.held),
        ]
    }
}
