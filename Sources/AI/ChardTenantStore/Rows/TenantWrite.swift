import ChardPostgres
import Foundation

/// One write of a task: its rows and the claim that it happens once, in one transaction.
///
/// The claim is a row whose key is tenant and task. A second write waits until the first has ended, then finds the
/// claim; of a first that was killed nothing is left, and the second goes on.
struct TenantWrite: Sendable {
    let rows: [NewTenantRow]
    let tenant: Int
    var record: InsertRecord
    /// See `InsertOrder.takeTurn`.
    let takesTurn: Bool

    /// The write that has the same record.
    struct Earlier {
        /// Below the IDs of its rows.
        let id: Int
        let count: Int
        /// Whether its task has deleted any of its rows.
        let isDeleted: Bool
    }

    private static let claim = """
        INSERT INTO chard.task_writes (task_id, row_count)
        SELECT $1::text, $2::int WHERE NOT EXISTS (SELECT FROM chard.task_writes WHERE task_id = $3)
        ON CONFLICT DO NOTHING RETURNING \(InsertOrder.announce)
        """

    private var claimValues: [PostgresValue] {
        [.text(record.name), .int(rows.count), record.formerName.map(PostgresValue.text) ?? .null]
    }

    private var start: [PostgresStatement] {
        [Self.setTenant(tenant)] + (takesTurn ? [InsertOrder.takeTurn(tenant)] : [])
    }

    /// For the transaction that it begins. It sets the role too, so that isolation rests on nothing in the session.
    static func setTenant(_ tenant: Int) -> PostgresStatement {
        PostgresStatement(
            "SELECT set_config('chard.tenant_id', $1, true), set_config('role', 'chard_tenant', true)",
            [.text("\(tenant)")]
        )
    }

    /// In one round trip, through the parent table and row-level security.
    func insert(into pool: PostgresPool) async throws -> Int {
        let statement = PostgresStatement(
            """
            WITH claim AS (\(Self.claim))
            INSERT INTO public.agent_data (agent_id, data, created_at, task_id)
            SELECT r.agent_id, r.data, coalesce(\(PostgresTime.timestamp("r.created")), now()), $4
            FROM unnest($5::uuid[], $6::jsonb[], $7::bigint[]) WITH ORDINALITY AS r (agent_id, data, created, place)
            WHERE EXISTS (SELECT FROM claim) ORDER BY r.place
            """,
            claimValues + [
                .text(record.task),
                .text("{" + rows.map(\.agentID.uuidString).joined(separator: ",") + "}"),
                .text(Self.arrayLiteral(rows.lazy.map(\.data))),
                .text(
                    "{"
                        + rows.map { $0.createdAt.map { "\(PostgresTime.since2000($0))" } ?? "NULL" }.joined(
                            separator: ","
                        ) + "}"
                ),
            ]
        )
        return try await pool.pipeline(start + [statement]).last?.affected ?? 0
    }

    /// By COPY straight into the partition, which takes no other tenant than the transaction's.
    func copy(into partition: String, on pool: PostgresPool) async throws -> Int {
        try await pool.transaction { connection in
            let answers = try await connection.pipeline(start + [PostgresStatement(Self.claim, claimValues)])
            guard answers.last?.affected == 1 else { return 0 }
            let copy = NewRowsCopy(rows, task: record.task)
            let sql = "COPY \(partition) (\(copy.columns)) FROM STDIN (FORMAT binary)"
            return try await connection.copyIn(sql, from: copy)
        }
    }

    /// Also waits until the replicas have it.
    func earlier(on pool: PostgresPool) async throws -> Earlier? {
        let find = PostgresStatement(
            """
            SELECT id, row_count, EXISTS (SELECT FROM chard.task_writes WHERE task_id = $2)
            FROM chard.task_writes WHERE task_id = $1
            """,
            [.text(record.name), .text(record.name + InsertRecord.deletedMark)]
        )
        let answers = try await pool.pipeline([
            Self.setTenant(tenant), find, TenantSelect.check(tenant), .waitForReplicas,
        ])
        return try answers[1].first.map { Earlier(id: try $0.int(0), count: try $0.int(1), isDeleted: try $0.bool(2)) }
    }

    /// Deletes the remaining rows of a write that was made again.
    func deleteRest(of earlier: Earlier, on pool: PostgresPool) async throws {
        let delete = PostgresStatement(
            "DELETE FROM public.agent_data WHERE tenant_id = $1 AND id > $2 AND task_id = $3",
            [.int(tenant), .int(earlier.id), .text(record.task)]
        )
        _ = try await pool.pipeline([Self.setTenant(tenant), delete])
    }

    /// An array in PostgreSQL's syntax, each element quoted.
    static func arrayLiteral(_ elements: some Sequence<String>) -> String {
        var bytes: [UInt8] = [UInt8(ascii: "{")]
        for element in elements {
            if bytes.count > 1 { bytes.append(UInt8(ascii: ",")) }
            bytes.append(UInt8(ascii: "\""))
            for byte in element.utf8 {
                if byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\") { bytes.append(UInt8(ascii: "\\")) }
                bytes.append(byte)
            }
            bytes.append(UInt8(ascii: "\""))
        }
        bytes.append(UInt8(ascii: "}"))
        return String(decoding: bytes, as: UTF8.self)
    }
}
