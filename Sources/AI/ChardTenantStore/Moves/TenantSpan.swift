import ChardPostgres
import ChardSharding

/// Consecutive tenants whose rows one server stores in the same table.
struct TenantSpan: Sendable, Hashable {
    let range: TenantRange
    /// A partition of `agent_data`; nil if none accepts these tenants.
    var table: String?
    /// Identifies the table's files. It changes with whatever replaces rows without firing triggers, such as TRUNCATE.
    /// Nil if the triggers of `MoveWatch` are missing or were disabled.
    var stamp: String?

    var key: String { "\(range) \(table ?? "") \(stamp ?? "")" }
}

extension MoveServer {
    /// Covers `range` without gaps, in order.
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
    /// - Parameter rows: Partitions in order. The default partition has no bounds, and fills the gaps.
    fileprivate static func cover(_ range: TenantRange, with rows: PostgresRows) throws -> [TenantSpan] {
        let fallback = try rows.first { try $0.isNull("first") }
        var spans: [TenantSpan] = []
        var next = range.first
        for row in rows {
            guard let first = try row.nullableInt("first") else { continue }
            if next < first { spans.append(try TenantSpan(next, first - 1, in: fallback)) }
            let last = min(try row.int("last"), range.last)
            spans.append(try TenantSpan(max(first, range.first), last, in: row))
            next = last + 1
        }
        if next <= range.last { spans.append(try TenantSpan(next, range.last, in: fallback)) }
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
    /// The spans must cover `tenant`.
    func span(of tenant: Int) -> TenantSpan {
        first { $0.range.last >= tenant } ?? TenantSpan(range: TenantRange(clamping: tenant, tenant))
    }
}
