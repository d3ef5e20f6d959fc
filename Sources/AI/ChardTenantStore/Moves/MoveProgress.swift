import ChardPostgres
import Foundation

/// How far a move has copied and compared. It is stored on the source, so that the next mover resumes there.
///
/// That is safe because the triggers of `MoveWatch` keep logging changes while no mover runs.
struct MoveProgress: Sendable, Codable {
    enum Pass: Int, Sendable, Codable {
        case copying, comparing, verified
    }

    struct Position: Sendable, Codable {
        var pass = Pass.copying
        /// Nil at the start of a pass.
        var next: RowKey?
    }

    /// The columns, and when both servers started. A server that was restarted or replaced may have lost commits.
    private let basis: String
    var hasCopiedWrites = false
    /// By `TenantSpan.key`, so a span whose table was replaced starts again.
    var spans: [String: Position] = [:]
    /// The target's partitions that have received rows.
    var filled: Set<String> = []
    var tables: TablesMove.Progress?

    func isVerified(_ span: TenantSpan) -> Bool { spans[span.key]?.pass == .verified }

    /// What earlier movers have done, if it still holds. Call it before `MoveWatch` enables the triggers again.
    init(_ part: MovePart, _ columns: MoveColumns, _ definitions: MoveTables) async throws {
        var basis = columns.text + columns.copyStatement(into: "agent_data")
        var isWatched = true
        var stamps: Set<String> = []
        for server in [part.source, part.target] {
            basis += try await server.pool.query("SELECT extract(epoch FROM pg_postmaster_start_time())::text")[0].text(
                0
            )
            let spans = try await server.spans(of: part.range)
            isWatched = isWatched && spans.allSatisfy { $0.table == nil || $0.stamp != nil }
            if server.name == part.target.name { stamps = Set(spans.compactMap(\.stamp)) }
        }
        guard let stored = try await Self.stored(part) else {
            self.basis = basis
            return
        }
        guard isWatched, stored.basis == basis, stored.filled.isSubset(of: stamps) else {
            try await Self.forget(part)
            self.basis = basis
            return
        }
        self = stored
        if try await tables?.stamp != definitions.stamp(on: part.source, part.target) {
            // Stored at once, because the stamp is the same again when the triggers are enabled.
            tables = nil
            try await Self.forgetTables(part)
        }
    }

    /// Does nothing if another mover has taken over.
    func save(_ part: MovePart, token: Int) async throws {
        _ = try await part.source.pool.query(
            """
            INSERT INTO chard.move_progress SELECT id, $3 FROM chard.moves WHERE id = $1 AND epoch = $2 FOR SHARE
            ON CONFLICT (move_id) DO UPDATE SET progress = excluded.progress
            """,
            [
                .text(part.record.id), .int(token),
                .text(String(decoding: try JSONEncoder().encode(self), as: UTF8.self)),
            ]
        )
    }

    static func forget(_ part: MovePart) async throws {
        _ = try await part.source.pool.query(
            "DELETE FROM chard.move_progress WHERE move_id = $1",
            [.text(part.record.id)]
        )
    }

    private static func forgetTables(_ part: MovePart) async throws {
        _ = try await part.source.pool.query(
            "UPDATE chard.move_progress SET progress = (progress::jsonb - 'tables')::text WHERE move_id = $1",
            [.text(part.record.id)]
        )
    }

    private static func stored(_ part: MovePart) async throws -> MoveProgress? {
        do {
            let sql = "SELECT progress FROM chard.move_progress WHERE move_id = $1"
            guard let text = try await part.source.pool.query(sql, [.text(part.record.id)]).first?.text(0) else {
                return nil
            }
            return try? JSONDecoder().decode(MoveProgress.self, from: Data(text.utf8))
        } catch  where error.isMissingTable {
            return nil
        }
    }
}
