import CeleryProtocol
import ChardHistory
import OrderedCollections

/// `GET /api/v1/shards`: the stores behind the tasks, and what they hold.
enum ShardsAPI: API {
    static let path = "/api/v1/shards"
    static let description = APIDescription(
        tag: "Overview",
        summary: "List the data stores: tenants, table partitions and vector collections",
        details: """
            Facts are the labels and values shown on the Shards page. Each table row has its values in column order.
            Both lists are empty if no store is configured.
            """,
        schema: .list(
            "servers",
            of: .schema([
                ("name", "string"), ("kind", "string"), ("address", "string"), ("problem", "string?"),
                ("facts", "object"),
            ]),
            more: [
                "tables": [
                    "type": "array",
                    "items": .schema([("title", "string"), ("columns", "array"), ("rows", "array")]),
                ]
            ]
        )
    )

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let report = await monitor.shards?.report() ?? ShardsReport(servers: [], tables: [])
        return .json([
            "servers": .array(report.servers.map(value)),
            "tables": .array(
                report.tables.map { table in
                    [
                        "title": .string(table.title), "columns": .array(table.columns.map { .string($0) }),
                        "rows": .array(table.rows.map { .array($0.map { .string($0) }) }),
                    ]
                }
            ),
        ])
    }

    private static func value(_ server: ShardsReport.Server) -> CeleryValue {
        var facts: CeleryMap = [:]
        for fact in server.facts { facts[fact.label] = .string(fact.value) }
        return [
            "name": .string(server.name), "kind": .string(server.kind), "address": .string(server.address),
            "problem": CeleryValue(server.problem), "facts": .map(facts),
        ]
    }
}
