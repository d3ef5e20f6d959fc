import ChardPostgres
import ChardSharding

/// One of the tables of `TenantTable` in a move. It builds the SQL that finds the table's rows by their primary keys,
/// in which the row is named `r`.
///
/// A key is a JSON object, so that it can have any columns and types.
struct MoveTable: Sendable, Equatable {
    private struct KeyColumn: Sendable, Equatable {
        /// The column's name as an SQL identifier.
        let name: String
        /// The column's name as an SQL string literal.
        let literal: String
        let type: String
    }

    let name: String
    let columns: MoveColumns
    /// The foreign keys to tables without tenants. Each other table's name maps to an SQL condition that holds if the
    /// row that `r` refers to is missing.
    let references: [String: String]
    /// The columns of the primary key, in order.
    private let key: [KeyColumn]

    /// Reads the table's definition on both servers.
    ///
    /// - Throws: `TenantError.conflict` if the target cannot store the source's rows exactly.
    init(_ name: String, from source: MoveServer, to target: MoveServer, _ range: TenantRange) async throws {
        self.name = name
        columns = try await MoveColumns(of: name, from: source, to: target, range)
        key = try await Self.key(of: name, on: source)
        guard !key.isEmpty, try await key == Self.key(of: name, on: target) else {
            throw TenantError.conflict(
                "cannot move tenants \(range): \(name) needs the same primary key on \(source.name) and \(target.name)"
            )
        }
        references = try await Self.references(of: name, on: target)
    }

    /// SQL for the key of a row.
    var keyText: String {
        let members = key.map { "\($0.literal), r.\($0.name)" }.joined(separator: ", ")
        return "jsonb_build_object(\(members))::text"
    }

    /// SQL for the rows whose keys are in the JSON array `$1`.
    ///
    /// Only the primary key can serve this form. For a plain join, a table without statistics may get another index
    /// that starts with `tenant_id`, and scan the whole tenant for each key.
    var rows: String {
        let rowKey = keyColumns(of: "r")
        let wantedKey = keyColumns(of: "k")
        return """
            (SELECT r.* FROM \(requestedKeys), LATERAL (
                SELECT r.tableoid, r.ctid, r.* FROM \(name) r WHERE (\(rowKey)) >= (\(wantedKey)) \(order) LIMIT 1
            ) r WHERE (\(rowKey)) = (\(wantedKey))) r
            """
    }

    /// SQL that deletes the rows whose keys are in the JSON array `$1`.
    var deletion: String { "DELETE FROM \(name) d USING \(rows) WHERE d.ctid = r.ctid AND d.tableoid = r.tableoid" }

    /// The query for the next page of keys in a range of tenants, in the order of the primary key.
    func page(of range: TenantRange, after last: String?, limit: Int) -> PostgresStatement {
        let bounds: [PostgresValue] = [.int(range.first), .int(range.last)]
        let select = "SELECT \(keyText) FROM \(name) r WHERE r.tenant_id <= $2 AND"
        let order = "\(order) LIMIT \(limit)"
        guard let last else { return PostgresStatement("\(select) r.tenant_id >= $1 \(order)", bounds) }

        let lastKeyValues = key.map { "(SELECT k.\($0.name) FROM jsonb_to_record($3) AS k (\(definitions)))" }
        let start = lastKeyValues.joined(separator: ", ")
        // Adding 0 makes the scan start at the last key, not at the first tenant.
        let sql = "\(select) r.tenant_id + 0 >= $1 AND (\(keyColumns(of: "r"))) > (\(start)) \(order)"
        return PostgresStatement(sql, bounds + [.text(last)])
    }

    /// Joins keys into the JSON array that `rows` expects as its parameter.
    static func parameter(_ keys: [String]) -> PostgresValue { .text("[\(keys.joined(separator: ","))]") }

    /// SQL that orders by the primary key. It names the operator, so that the order always agrees with the comparisons.
    private var order: String { "ORDER BY " + key.map { "r.\($0.name) USING <" }.joined(separator: ", ") }

    /// SQL for the names and types of the key's columns.
    private var definitions: String { key.map { "\($0.name) \($0.type)" }.joined(separator: ", ") }

    /// SQL for the keys in the JSON array `$1`, as a table named `k`.
    private var requestedKeys: String { "(SELECT DISTINCT * FROM jsonb_to_recordset($1) AS k (\(definitions))) k" }

    /// SQL for the key's columns of the table with this alias.
    private func keyColumns(of alias: String) -> String {
        key.map { "\(alias).\($0.name)" }.joined(separator: ", ")
    }

    private static func key(of table: String, on server: MoveServer) async throws -> [KeyColumn] {
        try await server.describe(
            """
            SELECT quote_ident(attname), quote_literal(attname), format_type(atttypid, atttypmod)
            FROM pg_constraint, unnest(conkey) WITH ORDINALITY AS k (number, place), pg_attribute
            WHERE conrelid = $1::text::regclass AND contype = 'p' AND attrelid = conrelid AND attnum = number
            ORDER BY place
            """,
            [.text(table)]
        ).map { KeyColumn(name: try $0.text(0), literal: try $0.text(1), type: try $0.text(2)) }
    }

    private static func references(of table: String, on server: MoveServer) async throws -> [String: String] {
        let rows = try await server.describe(
            """
            SELECT confrelid::regclass::text, format('ROW(%1$s) IS NOT NULL AND NOT EXISTS (
                SELECT FROM %2$s p WHERE (%3$s) = (%1$s))', string_agg(format('r.%I', own.attname), ', ' ORDER BY place),
                confrelid::regclass, string_agg(format('p.%I', other.attname), ', ' ORDER BY place))
            FROM pg_constraint c, unnest(conkey, confkey) WITH ORDINALITY AS k (own_number, other_number, place),
                pg_attribute own, pg_attribute other
            WHERE conrelid = $1::text::regclass AND contype = 'f' AND conparentid = 0 AND convalidated
                AND confrelid NOT IN (SELECT relation FROM (\(TenantTable.catalog)) t)
                AND (own.attrelid, own.attnum) = (conrelid, own_number)
                AND (other.attrelid, other.attnum) = (confrelid, other_number)
            GROUP BY c.oid, conname, confrelid ORDER BY conname
            """,
            [.text(table)]
        )
        let conditions = try rows.map { (try $0.text(0), try $0.text(1)) }
        return Dictionary(conditions) { first, second in "\(first) OR \(second)" }
    }
}
