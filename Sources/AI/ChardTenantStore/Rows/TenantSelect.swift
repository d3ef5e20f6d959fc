import ChardPostgres
import Foundation

/// A query for a tenant's rows, of conditions that are known here and values that are not part of the SQL.
struct TenantSelect {
    private let limit: Int
    private var conditions = ["tenant_id = $1", InsertOrder.isSettled]
    private var values: [PostgresValue]

    init(tenant: Int, limit: Int) {
        self.limit = limit
        values = [.int(tenant)]
    }

    /// - Parameter condition: SQL with a `?` where the value belongs.
    mutating func add(_ condition: String, _ value: PostgresValue) {
        values.append(value)
        conditions.append(condition.replacing("?", with: "$\(values.count)"))
    }

    /// To be run after the query, in its transaction: a tenant that has moved is an error, never an empty page. Within the
    /// query the planner leaves the question out when the tenant's partition is gone.
    static func check(_ tenant: Int) -> PostgresStatement {
        PostgresStatement("SELECT chard.may_read($1)", [.int(tenant)])
    }

    /// `may_read` sees what the query sees.
    var statement: PostgresStatement {
        PostgresStatement(
            """
            SELECT id, agent_id, data, task_id, \(PostgresTime.microseconds(of: "created_at")) AS created
            FROM public.agent_data
            WHERE chard.may_read($1) AND \(conditions.joined(separator: " AND "))
            ORDER BY id LIMIT $\(values.count + 1)
            """,
            values + [.int(limit)]
        )
    }

    static func rows(_ rows: PostgresRows, _ tenant: Int) throws -> [TenantRow] {
        try rows.map { row in
            guard let agent = UUID(uuidString: try row.text("agent_id")) else {
                throw PostgresError(.invalid, "agent_id is not a UUID")
            }
            var found = TenantRow(
                id: Int64(try row.int("id")),
                agentID: agent,
                tenantID: tenant,
                data: try row.text("data"),
                createdAt: PostgresTime.moment(microseconds: try row.int("created"))
            )
            found.task = try row.nullableText("task_id")
            return found
        }
    }
}
