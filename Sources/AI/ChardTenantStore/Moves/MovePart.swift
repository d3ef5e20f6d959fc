import ChardPostgres
import ChardSharding
import Logging

/// The move of one range from one server to another.
struct MovePart: Sendable {
    let record: MoveRecord
    let source: MoveServer
    let target: MoveServer
    let width: Int
    /// How long to wait for the locks of other programs.
    let patience: Duration
    let logger: Logger
    let report: @Sendable (String) -> Void

    var range: TenantRange { record.range }

    /// Goes on from what the servers say, to the end.
    func run() async throws -> TenantMoveReport.Part {
        if record.phase == .copying { try await check() }
        let (token, phase) = try await begin()
        var fenced = Duration.zero
        if phase == .copying {
            report("copying from \(source.name) to \(target.name)")
            do {
                fenced = try await copyAndSwitch(token)
            } catch {
                // Writers go on; if this does not get through, the fence lapses.
                _ = try? await source.pool.query("SELECT chard.move_unfence($1, $2)", [.text(record.id), .int(token)])
                throw error
            }
        }
        try await open()
        try await checkSourceIsCopied()
        report("now on \(target.name); deleting the rows on \(source.name)")
        try await MoveCleanup(server: source, range: range).run()
        // Until this succeeds, the target's triggers only cost time.
        try? await MoveWatch(server: target).update(for: range, within: min(patience, .seconds(5)))
        let counted = try await target.pool.query("SELECT row_count FROM chard.moves WHERE id = $1", [.text(record.id)])
        for server in [target, source] {
            _ = try await server.pool.query(
                "UPDATE chard.moves SET phase = 'done', updated_at = now() WHERE id = $1",
                [.text(record.id)]
            )
        }
        _ = try await source.pool.query("DELETE FROM chard.verified_partitions WHERE move_id = $1", [.text(record.id)])
        try await MoveProgress.forget(self)
        return TenantMoveReport.Part(
            range: range,
            source: source.name,
            rows: try counted.first?.int("row_count") ?? 0,
            fenced: fenced
        )
    }

    /// Notes the move on the source, or takes it over from an earlier mover.
    private func begin() async throws -> (token: Int, phase: MoveRecord.Phase) {
        let id = PostgresValue.text(record.id)
        let taken = try await source.pool.query(
            "UPDATE chard.moves SET epoch = epoch + 1, updated_at = now() WHERE id = $1 RETURNING epoch, phase",
            [id]
        )
        if let row = taken.first {
            let token = try row.int("epoch")
            // The fence of a mover that died would stop writes during the copy.
            _ = try await source.pool.query("SELECT chard.move_unfence($1, $2)", [id, .int(token)])
            return (token, MoveRecord.Phase(rawValue: try row.text("phase")) ?? .switched)
        }
        try await ifFree {
            try await source.pool.query(
                "SELECT chard.move_out($1, $2, $3, $4, $5)",
                [id, .int(range.first), .int(range.last), .text(record.source), .text(record.target)]
            )
        }
        return (1, .copying)
    }

    private func copyAndSwitch(_ token: Int) async throws -> Duration {
        let columns = try await MoveColumns(from: source, to: target, range)
        let tables = try await MoveTables(from: source, to: target, range)
        let progress = try await MoveProgress(self, columns, tables)
        try await receive(token)
        try await MoveWatch(server: source).update(for: range, within: patience)
        let copy = MoveCopy(part: self, token: token, columns: columns)
        var change = MoveSwitch(copy, try await TablesMove(tables, copy), progress)
        return try await change.run()
    }

    private func receive(_ token: Int) async throws {
        let id = PostgresValue.text(record.id)
        let rows = try await source.pool.query("SELECT version FROM chard.tenant_ranges WHERE move_id = $1", [id])
        guard let version = try rows.first?.int("version") else { throw takenOver }
        try await MoveWatch(server: target).update(for: range, within: patience) { connection in
            try await checkTargetIsEmpty()
            try await ifFree {
                try await connection.query(
                    "SELECT chard.move_in($1, $2, $3, $4, $5, $6, $7)",
                    [
                        id, .int(range.first), .int(range.last), .text(record.source), .text(record.target),
                        .int(version), .int(token),
                    ]
                )
            }
        }
    }

    /// Gives the server's refusal (TN005) as an error for a person.
    private func ifFree(_ body: () async throws -> PostgresRows) async throws {
        do {
            _ = try await body()
        } catch let error as PostgresError where error.sqlState == "TN005" {
            throw TenantError.conflict(error.message)
        }
    }

    /// Opens the range on the target, if no worker did.
    private func open() async throws {
        let rows = try await target.pool.query(
            """
            SELECT chard.arrive($2, version) FROM chard.tenant_ranges
            WHERE move_id = $1 AND state = 'arriving'
            """,
            [.text(record.id), .int(range.first)]
        )
        if !rows.isEmpty {
            logger.info("tenants have moved", metadata: ["tenants": "\(range)", "server": "\(target.name)"])
        }
    }

    var takenOver: TenantError {
        .moveFailed(range, reason: "another `chard shards move` has taken over this move")
    }
}
