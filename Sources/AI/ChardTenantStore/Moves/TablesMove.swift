import ChardPostgres
import ChardSharding

/// The steps of a move for the tables of `TenantTable`. `MoveSwitch` runs them beside those for `agent_data`.
struct TablesMove: Sendable {
    /// Stored with `MoveProgress`.
    struct Progress: Sendable, Codable {
        /// See `MoveTables.stamp`.
        let stamp: String
        /// Each table has two passes. The first visits the source's rows, and the second the target's.
        var pass = 0
        var lastKey: String?
    }

    private let copy: MoveCopy
    private let definitions: MoveTables
    private let copies: [TableCopy]

    init(_ definitions: MoveTables, _ copy: MoveCopy) async throws {
        self.copy = copy
        self.definitions = definitions
        let bypass = try await copy.target.triggerBypass()
        copies = definitions.tables.map { TableCopy(copy: copy, table: $0, bypass: bypass) }
    }

    /// Keeps them from being altered or truncated, and blocks no writes.
    var lock: String {
        definitions.tables.map { "LOCK TABLE \($0.name) IN ROW EXCLUSIVE MODE;" }.joined()
    }

    /// Copies all rows, and then compares all that the target has.
    func copyAndVerify(_ progress: inout MoveProgress) async throws {
        var position = if let stored = progress.tables { stored } else { try await start() }
        while position.pass < 2 * copies.count {
            let table = copies[position.pass / 2]
            let server = position.pass.isMultiple(of: 2) ? copy.source : copy.target
            // New rows may keep arriving ahead of the pass.
            var allowance = try await 2 * count(table.table, on: server) + 100_000
            repeat {
                let page = table.table.page(of: copy.range, after: position.lastKey, limit: TableCopy.pageSize)
                let keys = try await server.scan(page.sql, page.parameters).map { try $0.text(0) }
                if !keys.isEmpty { _ = try await table.reconcile(keys) }
                position.lastKey = keys.count == TableCopy.pageSize ? keys.last : nil
                if position.lastKey == nil { position.pass += 1 }
                progress.tables = position
                try await progress.save(copy.part, token: copy.token)
                allowance -= keys.count
                guard allowance > 0 else { throw outrun(table.table) }
            } while position.lastKey != nil
        }
        progress.tables = position
    }

    /// - Returns: The number of changes.
    func copyChanges() async throws -> Int {
        var count = 0
        for table in copies { count += try await table.copyChanges(until: nil)?.count ?? 0 }
        return count
    }

    /// While writes are paused. One round removes every outdated row, so nothing may conflict in the next.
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

    func checkIsUnchanged(since progress: MoveProgress) async throws {
        let current = try await MoveTables(from: copy.source, to: copy.target, copy.range)
        guard current == definitions, try await stamp() == progress.tables?.stamp else { throw altered }
    }

    func advanceSequences() async throws -> Bool {
        try await definitions.advanceSequences(from: copy.source, to: copy.target)
    }

    private func start() async throws -> Progress {
        let progress = Progress(stamp: try await stamp())
        for table in copies { try await table.forgetChanges() }
        return progress
    }

    private func stamp() async throws -> String {
        guard let stamp = try await definitions.stamp(on: copy.source, copy.target) else { throw altered }
        return stamp
    }

    private func count(_ table: MoveTable, on server: MoveServer) async throws -> Int {
        let sql = "SELECT count(*) FROM \(table.name) WHERE tenant_id BETWEEN $1 AND $2"
        return try await server.lookUp(sql, [.int(copy.range.first), .int(copy.range.last)])[0].int(0)
    }

    private var altered: TenantError {
        .moveFailed(
            copy.range,
            reason: "a table was migrated or truncated during the copy, or its triggers were disabled"
        )
    }

    private func outrun(_ table: MoveTable) -> TenantError {
        .moveFailed(copy.range, reason: "\(table.name) grows faster than it is copied; reduce these tenants' writes")
    }
}
