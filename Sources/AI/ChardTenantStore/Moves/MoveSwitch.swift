import ChardPostgres
import ChardSharding

/// Brings the target's copy up to date, verifies it, and gives the range to the target.
struct MoveSwitch {
    /// A round with fewer changes than this is short enough to be repeated while writes are paused.
    private static var shortRound: Int { 500 }
    private static var maxRounds: Int { 8 }

    private let copy: MoveCopy
    private let tables: TablesMove
    private var progress: MoveProgress

    private var part: MovePart { copy.part }
    private var source: MoveServer { copy.source }
    private var target: MoveServer { copy.target }
    private var range: TenantRange { copy.range }
    private var move: [PostgresValue] { [.text(part.record.id), .int(copy.token)] }

    init(_ copy: MoveCopy, _ tables: TablesMove, _ progress: MoveProgress) {
        self.copy = copy
        self.tables = tables
        self.progress = progress
    }

    /// - Returns: How long writes were paused for the switch.
    mutating func run() async throws -> Duration {
        if !progress.hasCopiedWrites {
            try await copy.forgetChanges()
            try await copy.copyAllWrites()
            progress.hasCopiedWrites = true
            try await progress.save(part, token: copy.token)
        }
        var failure = TenantError.moveFailed(range, reason: "the write pause did not complete")
        for attempt in 0..<5 {
            if attempt > 0 { try await Task.sleep(for: .seconds(1)) }
            try await catchUp()
            let start = ContinuousClock.now
            guard let obstacle = try await pauseAndSwitch() else { return start.duration(to: .now) }
            _ = try await source.pool.query("SELECT chard.move_unfence($1, $2)", move)
            failure = obstacle
        }
        throw failure
    }

    /// Everything that can be done while writes continue.
    private mutating func catchUp() async throws {
        try await copyAndVerify()
        try await tables.copyAndVerify(&progress)
        for _ in 0..<Self.maxRounds {
            if try await (copy.copyChanges() ?? 0) + tables.copyChanges() < Self.shortRound { break }
        }
        // Workers may have created partitions meanwhile.
        try await copyAndVerify()
    }

    private mutating func copyAndVerify() async throws {
        let comparison = MoveComparison(source: source, target: target, columns: copy.columns)
        for span in try await watchedSpans(on: source) where !progress.isVerified(span) {
            if progress.spans[span.key]?.pass != .comparing {
                try await comparison.run(span, from: progress.spans[span.key]?.next) { differences, next in
                    try await copy.copy(differences)
                    try await advance(span, to: .init(pass: .copying, next: next))
                }
                try await advance(span, to: .init(pass: .comparing))
            }
            try await comparison.run(span, from: progress.spans[span.key]?.next) { differences, next in
                try await checkAreChanges(differences)
                try await advance(span, to: .init(pass: .comparing, next: next))
            }
            try await advance(span, to: .init(pass: .verified))
        }
        progress.filled.formUnion(try await watchedSpans(on: target).compactMap(\.stamp))
    }

    private mutating func advance(_ span: TenantSpan, to position: MoveProgress.Position) async throws {
        progress.filled.formUnion(try await watchedSpans(on: target, of: span.range).compactMap(\.stamp))
        progress.spans[span.key] = position
        try await progress.save(part, token: copy.token)
    }

    /// After the copy, only rows in the log of changes may differ.
    private func checkAreChanges(_ differences: [MoveComparison.Difference]) async throws {
        guard !differences.isEmpty, let key = try await copy.firstUnchanged(of: differences.map(\.key)) else { return }
        try await MoveProgress.forget(part)
        throw TenantError.moveFailed(
            range,
            reason: "\(key) differs between servers \(source.name) and \(target.name) after it was copied; "
                + "check for a TRUNCATE, or a trigger on \(target.name) that changes agent_data"
        )
    }

    private func watchedSpans(on server: MoveServer, of tenants: TenantRange? = nil) async throws -> [TenantSpan] {
        let spans = try await server.spans(of: tenants ?? range)
        guard let table = spans.first(where: { $0.table != nil && $0.stamp == nil })?.table else { return spans }
        throw TenantError.moveFailed(
            range,
            reason: "the triggers of \(table) on server \(server.name) were disabled, so changes may have been missed"
        )
    }

    /// The fence stops workers. The advisory lock stops all other programs, at the triggers of `MoveWatch`.
    ///
    /// - Returns: Nil after the switch, or what prevented it this time.
    private func pauseAndSwitch() async throws -> TenantError? {
        let fenced = try await source.pool.query(
            "SELECT chard.move_fence($1, $2, $3, false)",
            move + [.int(TenantMove.fenceSeconds)]
        )
        guard try fenced[0].bool(0) else { throw part.takenOver }
        let deadline = ContinuousClock.now + .seconds(TenantMove.fenceSeconds - 3)
        guard try await source.waitForWriters(of: range, within: .seconds(10)) else {
            return try await source.blocked(range)
        }
        do {
            return try await source.transaction { connection in
                try await connection.script(
                    """
                    SET LOCAL idle_in_transaction_session_timeout = '\(TenantMove.fenceSeconds)s';
                    SET LOCAL lock_timeout = '1s';
                    \(tables.lock)
                    LOCK TABLE public.agent_data IN ROW EXCLUSIVE MODE;
                    SELECT pg_advisory_xact_lock(\(AdvisoryLock.changes), \(range.first))
                    """
                )
                return try await finish(on: connection, until: deadline)
            }
        } catch let error as PostgresError where error.isLockFailure {
            return try await source.blocked(range)
        }
    }

    private func finish(
        on connection: PostgresConnection,
        until deadline: ContinuousClock.Instant
    ) async throws -> TenantError? {
        let tooSlow = TenantError.moveFailed(
            range,
            reason: "the last changes could not be copied within the write pause; reduce these tenants' writes"
        )
        guard try await copy.copyChanges(until: deadline) != nil else { return tooSlow }
        guard try await tables.copyLastChanges(until: deadline) else { return tooSlow }
        let spans = try await watchedSpans(on: source)
        guard spans.allSatisfy(progress.isVerified) else {
            return .moveFailed(range, reason: "the partitions on server \(source.name) kept changing")
        }
        guard progress.filled.isSubset(of: try await watchedSpans(on: target).compactMap(\.stamp)),
            try await MoveColumns(from: source, to: target, range) == copy.columns
        else {
            throw TenantError.moveFailed(range, reason: "agent_data was altered or truncated during the copy")
        }
        try await tables.checkIsUnchanged(since: progress)
        try await source.checkDependents(range)
        guard try await advanceIDs(), try await tables.advanceSequences() else {
            return try await target.blocked(range)
        }
        guard try await connection.query("SELECT chard.move_switch($1, $2)", move)[0].bool(0) else { return tooSlow }
        _ = try await connection.query(
            "INSERT INTO chard.verified_partitions SELECT $1, unnest(string_to_array($2, ','))",
            [.text(part.record.id), .text(spans.compactMap(\.stamp).joined(separator: ","))]
        )
        return nil
    }

    /// Makes the target's new IDs follow those that came with the range. False: the sequence was locked.
    private func advanceIDs() async throws -> Bool {
        let highest = max(try await source.lastID(), try await copy.highestID())
        guard try await target.lastID() < highest else { return true }
        do {
            try await target.transaction { connection in
                try await connection.script("SET LOCAL lock_timeout = '1s'; SELECT chard.advance_ids(\(highest))")
            }
            return true
        } catch let error as PostgresError where error.isLockFailure {
            return false
        }
    }
}
