import ChardPostgres
import ChardSharding

/// The steps of a move for the tables of `TenantTable`. `MoveSwitch` runs them beside those for `agent_data`.
struct TablesMove: Sendable {
    /// How far the copy has got. It is stored as part of `MoveProgress`.
    struct Progress: Sendable, Codable {
        /// The tables' stamp when the copy began. See `MoveTables.stamp`.
        let stamp: String
        /// The current pass, counted over all tables. Each table has two: the first visits the source's rows, and the
        /// second the target's.
        var pass = 0
        /// The last key that the current pass has handled, or nil at its start.
        var lastKey: String?

        /// Moves past a page of keys. A page that is not full ends the pass.
        fileprivate mutating func advance(past keys: [String]) {
            if keys.count == TableCopy.pageSize {
                lastKey = keys.last
            } else {
                lastKey = nil
                pass += 1
            }
        }
    }

    /// One visit to all rows that a server has in a table.
    private struct Pass {
        let tableCopy: TableCopy
        let server: MoveServer
    }

    /// How many rows a pass may visit beyond twice the table's initial size, before the table counts as growing too
    /// fast.
    private static let growthAllowance = 100_000

    private let copy: MoveCopy
    private let definitions: MoveTables
    private let copies: [TableCopy]

    init(_ definitions: MoveTables, _ copy: MoveCopy) async throws {
        self.copy = copy
        self.definitions = definitions
        let bypass = try await copy.target.triggerBypass()
        copies = definitions.tables.map { TableCopy(copy: copy, table: $0, bypass: bypass) }
    }

    /// SQL that keeps the tables from being altered or truncated. It blocks no writes.
    var lock: String {
        definitions.tables.map { "LOCK TABLE \($0.name) IN ROW EXCLUSIVE MODE;" }.joined()
    }

    /// Copies all rows, and then compares all that the target has.
    func copyAndVerify(_ progress: inout MoveProgress) async throws {
        var position = if let stored = progress.tables { stored } else { try await start() }
        let passes = copies.flatMap {
            [Pass(tableCopy: $0, server: copy.source), Pass(tableCopy: $0, server: copy.target)]
        }
        while position.pass < passes.count {
            position = try await run(passes[position.pass], from: position, savingTo: &progress)
        }
        progress.tables = position
    }

    /// Runs the rest of a pass, and saves the progress after each page.
    ///
    /// - Returns: The position at the start of the next pass.
    private func run(_ pass: Pass, from start: Progress, savingTo progress: inout MoveProgress) async throws -> Progress
    {
        let table = pass.tableCopy.table
        // New rows may keep arriving ahead of the pass, so its length is limited.
        var remainingRows = try await 2 * count(table, on: pass.server) + Self.growthAllowance
        var position = start

        repeat {
            let page = table.page(of: copy.range, after: position.lastKey, limit: TableCopy.pageSize)
            let keys = try await pass.server.scan(page.sql, page.parameters).map { try $0.text(0) }
            if !keys.isEmpty { _ = try await pass.tableCopy.reconcile(keys) }

            position.advance(past: keys)
            progress.tables = position
            try await progress.save(copy.part, token: copy.token)

            remainingRows -= keys.count
            guard remainingRows > 0 else { throw growthError(table) }
        } while position.pass == start.pass
        return position
    }

    /// Copies the logged changes of all tables, and returns their number.
    func copyChanges() async throws -> Int {
        var count = 0
        for table in copies {
            count += try await table.copyChanges(until: nil)?.count ?? 0
        }
        return count
    }

    /// Copies the remaining changes while writes are paused. One round removes every outdated row, so nothing may
    /// conflict in the next.
    ///
    /// - Returns: False if `deadline` passed first.
    func copyLastChanges(until deadline: ContinuousClock.Instant) async throws -> Bool {
        for table in copies {
            guard let first = try await table.copyChanges(until: deadline) else { return false }
            guard first.conflict != nil else { continue }
            guard let second = try await table.copyChanges(until: deadline) else { return false }
            if let conflict = second.conflict { throw table.rejection(conflict) }
        }
        return true
    }

    /// Throws if a table has been migrated or truncated since the copy began.
    func checkIsUnchanged(since progress: MoveProgress) async throws {
        let current = try await MoveTables(from: copy.source, to: copy.target, copy.range)
        guard current == definitions, try await readStamp() == progress.tables?.stamp else { throw alteredError }
    }

    /// Advances the target's sequences. Returns false if one was locked.
    func advanceSequences() async throws -> Bool {
        try await definitions.advanceSequences(from: copy.source, to: copy.target)
    }

    private func start() async throws -> Progress {
        let progress = Progress(stamp: try await readStamp())
        for table in copies { try await table.forgetChanges() }
        return progress
    }

    private func readStamp() async throws -> String {
        guard let stamp = try await definitions.stamp(on: copy.source, copy.target) else { throw alteredError }
        return stamp
    }

    private func count(_ table: MoveTable, on server: MoveServer) async throws -> Int {
        let sql = "SELECT count(*) FROM \(table.name) WHERE tenant_id BETWEEN $1 AND $2"
        return try await server.lookUp(sql, [.int(copy.range.first), .int(copy.range.last)])[0].int(0)
    }

    private var alteredError: TenantError {
        .moveFailed(
            copy.range,
            reason: "a table was migrated or truncated during the copy, or its triggers were disabled"
        )
    }

    private func growthError(_ table: MoveTable) -> TenantError {
        .moveFailed(copy.range, reason: "\(table.name) grows faster than it is copied; reduce these tenants' writes")
    }
}
