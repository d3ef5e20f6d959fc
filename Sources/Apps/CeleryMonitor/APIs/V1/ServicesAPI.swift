import CeleryProtocol
import CeleryWorker
import ChardConsul
import ChardMonitorModel
import HTTPTypes
import OrderedCollections

/// `GET /api/v1/services`: what Consul knows, and who leads.
enum ServicesAPI: API {
    static let path = "/api/v1/services"
    static let description = APIDescription(
        tag: "Overview",
        summary: "List Consul's services, instances, health checks and leaders",
        details: """
            Without Consul, `agent` is null and the lists are empty, except for leaders with locks in Redis. If Consul
            is unavailable, `problem` gives the reason and the other fields hold its last response, from `time`.
            """,
        schema: .list(
            "services",
            of: .schema([("name", "string"), ("healthy", "integer"), ("instances", "array")]),
            more: [
                "agent": ["type": ["string", "null"]], "time": ["type": "number"],
                "problem": ["type": ["string", "null"]],
                "leaders": [
                    "type": "array",
                    "items": .schema([
                        ("name", "string"), ("holder", "string?"), ("since", "number?"), ("key", "string"),
                        ("store", "string"),
                    ]),
                ],
                "servers": [
                    "type": "array",
                    "items": .schema([
                        ("address", "string"), ("node", "string?"), ("is_healthy", "boolean"), ("is_leader", "boolean"),
                    ]),
                ],
            ]
        )
    )

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let picture = monitor.services.picture
        return .json([
            "agent": CeleryValue(monitor.services.agent), "time": .double(picture.time),
            "problem": CeleryValue(picture.problem), "services": .array(picture.services.map(value)),
            "leaders": .array(
                picture.leaders.map { leader in
                    [
                        "name": .string(leader.name), "holder": CeleryValue(leader.holder),
                        "since": CeleryValue(leader.since), "key": .string(leader.key),
                        "store": .string(leader.isInConsul ? "consul" : leader.isLease ? "kubernetes" : "redis"),
                    ]
                }
            ),
            "servers": .array(
                picture.servers.map { server in
                    [
                        "address": .string(server.address), "node": CeleryValue(server.instance?.consul.node),
                        "is_healthy": .bool(server.isHealthy), "is_leader": .bool(server.isLeader),
                    ]
                }
            ),
        ])
    }

    private static func value(_ service: ServicesPicture.Service) -> CeleryValue {
        [
            "name": .string(service.name), "healthy": .int(service.healthy),
            "instances": .array(service.instances.map(value)),
        ]
    }

    private static func value(_ instance: ServicesPicture.Instance) -> CeleryValue {
        let consul = instance.consul
        var meta: CeleryMap = [:]
        for (key, value) in consul.meta.sorted(by: { $0.key < $1.key }) { meta[key] = .string(value) }
        return [
            "id": .string(consul.id), "node": .string(consul.node), "address": .string(consul.address),
            "port": .int(consul.port), "tags": .array(consul.tags.map { .string($0) }), "meta": .map(meta),
            "status": .string("\(instance.health)"),
            "checks": .array(
                consul.checks.map { check in
                    [
                        "id": .string(check.id), "name": .string(check.name), "status": .string(check.status),
                        "output": .string(check.output), "since": CeleryValue(instance.since[check.id]?.time),
                    ]
                }
            ),
        ]
    }
}
