import ChardSharding

/// Why a call about a tenant's rows failed. The description is one line for a person, without passwords.
package enum TenantError: Error, Sendable, Hashable {
    /// No server owns the tenant.
    case unknownTenant(Int)
    /// The tenant moved to a server that this process's settings don't name.
    case unknownServer(String, tenant: Int)
    /// The tenant's range is being moved, and the switch took longer than this process waits.
    case beingMoved(tenant: Int, waited: Duration)
    /// The tenant's server does not answer, and did not come back while this process waited.
    case unavailable(server: String, reason: String)
    /// The server has no tables of ours, or older ones.
    case notMigrated(server: String, reason: String)
    /// The server's tables are of a later Chard.
    case newerSchema(server: String, found: Int, known: Int)
    /// `data` of a row, or the filter of a query, is not what `jsonb` takes. `row` counts from 0.
    case malformedJSON(row: Int?, reason: String)
    /// The server refused the values for another reason, such as their size.
    case rejected(reason: String)
    /// The call cannot be made as it is.
    case invalid(String)
    /// The server rejected a task's statement.
    case sql(state: String, message: String, constraint: String?)
    /// A task's statement names something that a running migration may still create.
    case missingObject(server: String, reason: String)
    /// A task's statement timed out, and its transaction was rolled back.
    case slowStatement(server: String, reason: String)
    /// Two servers' own records contradict each other or the settings.
    case conflict(String)
    /// A move was stopped, and can be begun again.
    case moveFailed(TenantRange, reason: String)

    /// Whether the same call can succeed later without anybody changing it.
    package var isRetriable: Bool {
        switch self {
        case .beingMoved, .unavailable, .missingObject, .slowStatement: true
        default: false
        }
    }
}

extension TenantError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .unknownTenant(let tenant):
            """
            tenant \(tenant) is not assigned to a server; add its range to shards.servers and run: chard shards \
            migrate
            """
        case .unknownServer(let server, let tenant):
            """
            tenant \(tenant) has moved to server \(server), which is not configured; add it to shards.servers and \
            restart the worker
            """
        case .beingMoved(let tenant, let waited):
            "tenant \(tenant) is still being moved to another server after \(waited.components.seconds) s"
        case .unavailable(let server, let reason): "server \(server) is not available: \(reason)"
        case .notMigrated(let server, let reason):
            "server \(server) is not set up for tenant data (\(reason)); run: chard shards migrate"
        case .newerSchema(let server, let found, let known):
            "the schema of \(server) has version \(found), but this Chard supports up to \(known); upgrade Chard"
        case .malformedJSON(let row, let reason):
            row.map { "data of row \($0) is not valid JSON: \(reason)" } ?? "not valid JSON: \(reason)"
        case .rejected(let reason): "PostgreSQL rejected the values: \(reason)"
        case .conflict(let reason), .invalid(let reason): reason
        case .sql(let state, let message, _): "\(message) (SQLSTATE \(state))"
        case .slowStatement(let server, let reason):
            "a statement on server \(server) was too slow or waited for a lock (\(reason)); add an index, or split the work"
        case .missingObject(let server, let reason):
            "on server \(server), \(reason); correct the statement, or run: chard shards migrate"
        case .moveFailed(let range, let reason):
            "tenants \(range) were not moved: \(reason); run the same command again to resume"
        }
    }
}
