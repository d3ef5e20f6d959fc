import ChardPostgres
import ChardSharding

/// The columns of a table on the source, including those that users added, and the SQL that reads them as `r`.
struct MoveColumns: Sendable, Equatable {
    private struct Column: Sendable, Equatable {
        /// Quoted where SQL needs it.
        let name: String
        let type: String
        let isGenerated: Bool
        let needsValue: Bool
        let hasSequence: Bool
    }

    static let agentData = "agent_data"

    private let compared: [Column]
    /// Without those that the target computes.
    private let copied: [String]

    /// - Throws: `TenantError.conflict` if the target cannot store the source's rows exactly.
    init(
        of table: String = agentData,
        from source: MoveServer,
        to target: MoveServer,
        _ range: TenantRange
    ) async throws {
        let there = try await Self.columns(of: table, on: source)
        let here = try await Self.columns(of: table, on: target)
        if let problem = Self.problem(in: table, there, on: source.name, here, on: target.name) {
            throw TenantError.conflict("cannot move tenants \(range): \(problem)")
        }
        compared = there
        copied = here.filter { !$0.isGenerated }.map(\.name).filter(there.map(\.name).contains)
    }

    /// SQL for all values of a row as one string.
    var text: String { "ROW(\(compared.map { "r.\($0.name)" }.joined(separator: ", ")))::text" }

    /// SQL for one hash of all selected rows.
    var totalHash: String {
        "encode(sha256(string_agg(sha256(convert_to(\(text), 'UTF8')), '' ORDER BY r.tenant_id, r.id)), 'hex')"
    }

    /// The same for a table with any primary key.
    var unorderedHash: String {
        let hash = "sha256(convert_to(\(text), 'UTF8'))"
        return "encode(sha256(string_agg(\(hash), '' ORDER BY \(hash))), 'hex')"
    }

    /// SQL for a row as a line of CSV. Only NULL is unquoted.
    var line: String {
        copied.map {
            #"CASE WHEN num_nulls(r.\#($0)) = 1 THEN '' ELSE '"' || replace(concat(r.\#($0)), '"', '""') || '"' END"#
        }.joined(separator: " || ',' || ") + " || chr(10)"
    }

    func copyStatement(into table: String) -> String {
        "COPY \(table) (\(copied.joined(separator: ", "))) FROM STDIN (FORMAT csv)"
    }

    private static func problem(
        in table: String,
        _ there: [Column],
        on source: String,
        _ here: [Column],
        on target: String
    ) -> String? {
        for column in there {
            let name = column.name
            guard let other = here.first(where: { $0.name == name }) else {
                return "\(table) has the column \(name) on server \(source), but not on \(target); run this on "
                    + "\(target): ALTER TABLE \(table) ADD COLUMN \(name) \(column.type)"
            }
            if other.type != column.type {
                return "the column \(name) of \(table) is \(column.type) on server \(source), but \(other.type) on "
                    + "\(target); give it the same type on both"
            }
            if table == agentData, other.hasSequence, name != "id" {
                return "the column \(name) of agent_data has its own sequence on server \(target), which would repeat "
                    + "the moved values; remove its default or identity during the move, and restore it with a "
                    + "higher start value"
            }
        }
        return here.first { $0.needsValue && !there.map(\.name).contains($0.name) }.map {
            "the column \($0.name) of \(table) is NOT NULL on server \(target), but missing on \(source); add it "
                + "on \(source), or give it a default"
        }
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
