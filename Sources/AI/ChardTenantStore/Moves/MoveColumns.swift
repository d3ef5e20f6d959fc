import ChardPostgres
import ChardSharding

/// The columns of a table that a move copies, including those that users added. It builds the SQL that reads and hashes
/// their values, in which the row is named `r`.
struct MoveColumns: Sendable, Equatable {
    private struct Column: Sendable, Equatable {
        /// The column's name, quoted where SQL needs it.
        let name: String
        let type: String
        let isGenerated: Bool
        /// Whether the column is NOT NULL and has no default.
        let needsValue: Bool
        let hasSequence: Bool
    }

    static let agentData = "agent_data"

    /// All columns of the source, whose values must be the same on both servers.
    private let compared: [Column]
    /// The names of the columns to copy, which exclude those that the target computes.
    private let copied: [String]

    /// Reads the table's columns on both servers.
    ///
    /// - Throws: `TenantError.conflict` if the target cannot store the source's rows exactly.
    init(
        of table: String = agentData,
        from source: MoveServer,
        to target: MoveServer,
        _ range: TenantRange
    ) async throws {
        let sourceColumns = try await Self.columns(of: table, on: source)
        let targetColumns = try await Self.columns(of: table, on: target)
        let problem = Self.problem(
            in: table,
            sourceColumns: sourceColumns,
            source: source.name,
            targetColumns: targetColumns,
            target: target.name
        )
        if let problem {
            throw TenantError.conflict("cannot move tenants \(range): \(problem)")
        }

        let sourceNames = sourceColumns.map(\.name)
        compared = sourceColumns
        copied = targetColumns.filter { !$0.isGenerated && sourceNames.contains($0.name) }.map(\.name)
    }

    /// SQL for all values of a row as one string.
    var text: String {
        let values = compared.map { "r.\($0.name)" }.joined(separator: ", ")
        return "ROW(\(values))::text"
    }

    /// SQL for one hash of all selected rows of `agent_data`.
    var totalHash: String {
        "encode(sha256(string_agg(sha256(convert_to(\(text), 'UTF8')), '' ORDER BY r.tenant_id, r.id)), 'hex')"
    }

    /// SQL for one hash of all selected rows of a table with any primary key.
    var unorderedHash: String {
        let hash = "sha256(convert_to(\(text), 'UTF8'))"
        return "encode(sha256(string_agg(\(hash), '' ORDER BY \(hash))), 'hex')"
    }

    /// SQL for a row as a line of CSV. Only NULL is unquoted.
    var line: String {
        let fields = copied.map {
            #"CASE WHEN num_nulls(r.\#($0)) = 1 THEN '' ELSE '"' || replace(concat(r.\#($0)), '"', '""') || '"' END"#
        }
        return fields.joined(separator: " || ',' || ") + " || chr(10)"
    }

    /// The statement that inserts rows in the form of `line`.
    func copyStatement(into table: String) -> String {
        "COPY \(table) (\(copied.joined(separator: ", "))) FROM STDIN (FORMAT csv)"
    }

    /// Describes the first difference that keeps the target from storing the source's rows, or returns nil.
    private static func problem(
        in table: String,
        sourceColumns: [Column],
        source: String,
        targetColumns: [Column],
        target: String
    ) -> String? {
        for column in sourceColumns {
            let name = column.name
            guard let targetColumn = targetColumns.first(where: { $0.name == name }) else {
                return "\(table) has the column \(name) on server \(source), but not on \(target); run this on "
                    + "\(target): ALTER TABLE \(table) ADD COLUMN \(name) \(column.type)"
            }
            if targetColumn.type != column.type {
                return
                    "the column \(name) of \(table) is \(column.type) on server \(source), but \(targetColumn.type) on "
                    + "\(target); give it the same type on both"
            }
            if table == agentData, targetColumn.hasSequence, name != "id" {
                return "the column \(name) of agent_data has its own sequence on server \(target), which would repeat "
                    + "the moved values; remove its default or identity during the move, and restore it with a "
                    + "higher start value"
            }
        }

        let sourceNames = sourceColumns.map(\.name)
        if let column = targetColumns.first(where: { $0.needsValue && !sourceNames.contains($0.name) }) {
            return
                "the column \(column.name) of \(table) is NOT NULL on server \(target), but missing on \(source); add it "
                + "on \(source), or give it a default"
        }
        return nil
    }

    private static func columns(of table: String, on server: MoveServer) async throws -> [Column] {
        try await server.describe(
            """
            SELECT quote_ident(attname) AS name, format_type(atttypid, atttypmod) AS type,
                attgenerated <> '' AS is_generated, attnotnull AND NOT atthasdef AS needs_value,
                pg_get_serial_sequence($1, attname) IS NOT NULL AS has_sequence
            FROM pg_attribute WHERE attrelid = $1::text::regclass AND attnum > 0 AND NOT attisdropped
            ORDER BY attnum
            """,
            [.text(table)]
        ).map {
            Column(
                name: try $0.text("name"),
                type: try $0.text("type"),
                isGenerated: try $0.bool("is_generated"),
                needsValue: try $0.bool("needs_value"),
                hasSequence: try $0.bool("has_sequence")
            )
        }
    }
}
