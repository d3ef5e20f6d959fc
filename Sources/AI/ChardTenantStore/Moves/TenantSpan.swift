import ChardPostgres
import ChardSharding

/// Consecutive tenants whose rows one server stores in the same table.
struct TenantSpan: Sendable, Hashable {
    let range: TenantRange
    /// The partition of `agent_data` that holds these tenants, or nil if none accepts them.
    var table: String?
    /// Identifies the table's files. It changes with whatever replaces rows without firing triggers, such as TRUNCATE.
    /// It is nil if the triggers of `MoveWatch` are missing or were disabled.
    var stamp: String?

    /// Identifies the span in a move's saved progress.
    var key: String { "\(range) \(table ?? "") \(stamp ?? "")" }
}

extension MoveServer {
    /// Returns the spans that cover `range`, in order and without gaps.
    func spans(of range: TenantRange) async throws -> [TenantSpan] {
        let rows = try await pool.query(
            """
            SELECT name, first, last, (
                SELECT CASE WHEN bool_and(\(MoveWatch.isEnabled(on: "leaf.relid")))
                    THEN string_agg(leaf.relid::oid || ':' || pg_relation_filenode(leaf.relid), ' ' ORDER BY leaf.relid)
                END FROM pg_partition_tree(p.relation) leaf WHERE leaf.isleaf
            ) AS stamp FROM (
                SELECT relation, name, first, last FROM chard.partitions WHERE first <= $2 AND last >= $1
                UNION ALL
                SELECT partdefid, partdefid::regclass::text, NULL, NULL FROM pg_partitioned_table
                WHERE partrelid = 'public.agent_data'::regclass AND partdefid <> 0
            ) p ORDER BY first
            """,
            [.int(range.first), .int(range.last)]
        )
        return try TenantSpan.cover(range, with: rows)
    }
}

extension TenantSpan {
    /// Divides a range of tenants among partitions.
    ///
    /// - Parameter rows: Partitions in order. The default partition has no bounds, and fills the gaps.
    fileprivate static func cover(_ range: TenantRange, with rows: PostgresRows) throws -> [TenantSpan] {
        let defaultPartition = try rows.first { try $0.isNull("first") }
        var spans: [TenantSpan] = []
        var nextTenant = range.first
        for row in rows {
            guard let first = try row.nullableInt("first") else { continue }
            if nextTenant < first { spans.append(try TenantSpan(nextTenant, first - 1, in: defaultPartition)) }
            let last = min(try row.int("last"), range.last)
            spans.append(try TenantSpan(max(first, range.first), last, in: row))
            nextTenant = last + 1
        }
        if nextTenant <= range.last { spans.append(try TenantSpan(nextTenant, range.last, in: defaultPartition)) }
        return spans
    }

    private init(_ first: Int, _ last: Int, in partition: PostgresRow?) throws {
        self.init(
            range: TenantRange(clamping: first, last),
            table: try partition?.text("name"),
            stamp: try partition?.nullableText("stamp")
        )
    }
}

extension [TenantSpan] {
    /// Returns the span that contains a tenant. The spans must cover that tenant.
    func span(of tenant: Int) -> TenantSpan {
        first { $0.range.last >= tenant } ?? TenantSpan(range: TenantRange(clamping: tenant, tenant))
    }
}
