import ChardPostgres
import ChardSharding

/// Brings the target's copy up to date, verifies it, and gives the range to the target.
struct MoveSwitch {
    /// How one attempt to switch has ended.
    private enum Outcome {
        case switched
        /// The source still owns the range, and another attempt may succeed.
        case postponed(TenantError)
    }

    /// A round with fewer changes than this is short enough to be repeated while writes are paused.
    private static var shortRoundChanges: Int { 500 }
    /// How many rounds of changes are copied before writes are paused, even if no round was short.
    private static var maxRounds: Int { 8 }
    /// How often writes are paused before the move fails.
    private static var maxAttempts: Int { 5 }
    /// How long writes resume between two attempts.
    private static var retryDelay: Duration { .seconds(1) }
    /// How long a pause waits for the transactions that were writing when it began.
    private static var writersTimeout: Duration { .seconds(10) }
    /// How long before the fence expires the copying must end, so that there is time left to switch.
    private static var switchSeconds: Int { 3 }

    private let copy: MoveCopy
    private let tables: TablesMove
    private var progress: MoveProgress

    private var part: MovePart { copy.part }
    private var source: MoveServer { copy.source }
    private var target: MoveServer { copy.target }
    private var range: TenantRange { copy.range }

    /// The parameters that identify this mover to the SQL functions: the move's ID and its fencing token.
    private var moveIdentity: [PostgresValue] { [.text(part.record.id), .int(copy.token)] }

    init(_ copy: MoveCopy, _ tables: TablesMove, _ progress: MoveProgress) {
        self.copy = copy
        self.tables = tables
        self.progress = progress
    }

    /// Copies what is missing, and switches the range to the target. After a failed attempt, writes resume until the
    /// next.
    ///
    /// - Returns: How long writes were paused for the switch.
    mutating func run() async throws -> Duration {
        if !progress.hasCopiedWrites {
            try await copy.forgetChanges()
            try await copy.copyAllWrites()
            progress.hasCopiedWrites = true
            try await progress.save(part, token: copy.token)
        }

        var failure = TenantError.moveFailed(range, reason: "the write pause did not complete")
        for attempt in 0..<Self.maxAttempts {
            if attempt > 0 { try await Task.sleep(for: Self.retryDelay) }
            try await catchUp()

            let pauseStart = ContinuousClock.now
            switch try await pauseAndSwitch() {
            case .switched:
                return pauseStart.duration(to: .now)
            case .postponed(let reason):
                _ = try await source.pool.query("SELECT chard.move_unfence($1, $2)", moveIdentity)
                failure = reason
            }
        }
        throw failure
    }

    /// Does all the copying and verifying that is possible while writes continue.
    private mutating func catchUp() async throws {
        try await copyAndVerify()
        try await tables.copyAndVerify(&progress)

        for _ in 0..<Self.maxRounds {
            let rowChanges = try await copy.copyChanges() ?? 0
            let tableChanges = try await tables.copyChanges()
            if rowChanges + tableChanges < Self.shortRoundChanges { break }
        }

        // Workers may have created partitions meanwhile.
        try await copyAndVerify()
    }

    /// Makes two passes over each unverified span of `agent_data`, and resumes the one that was interrupted.
    private mutating func copyAndVerify() async throws {
        let comparison = MoveComparison(source: source, target: target, columns: copy.columns)
        for span in try await watchedSpans(on: source) where !progress.isVerified(span) {
            let isCopied = progress.spans[span.key]?.pass == .comparing
            if !isCopied { try await copyRows(of: span, using: comparison) }
            try await verifyRows(of: span, using: comparison)
        }
        progress.filled.formUnion(try await targetStamps(of: range))
    }

    /// The first pass, which copies the rows that differ.
    private mutating func copyRows(of span: TenantSpan, using comparison: MoveComparison) async throws {
        try await comparison.run(span, from: progress.spans[span.key]?.next) { differences, next in
            try await copy.copy(differences)
            try await advance(span, to: .init(pass: .copying, next: next))
        }
        try await advance(span, to: .init(pass: .comparing))
    }

    /// The second pass, which checks that only rows that have changed since the first still differ.
    private mutating func verifyRows(of span: TenantSpan, using comparison: MoveComparison) async throws {
        try await comparison.run(span, from: progress.spans[span.key]?.next) { differences, next in
            try await checkAreChanges(differences)
            try await advance(span, to: .init(pass: .comparing, next: next))
        }
        try await advance(span, to: .init(pass: .verified))
    }

    /// Saves how far a span has got, so that an interrupted move can resume there.
    private mutating func advance(_ span: TenantSpan, to position: MoveProgress.Position) async throws {
        progress.filled.formUnion(try await targetStamps(of: span.range))
        progress.spans[span.key] = position
        try await progress.save(part, token: copy.token)
    }

    /// Checks that all differing rows are in the log of changes. After the copy, no others may differ.
    private func checkAreChanges(_ differences: [MoveComparison.Difference]) async throws {
        guard !differences.isEmpty, let key = try await copy.firstUnchanged(of: differences.map(\.key)) else { return }
        try await MoveProgress.forget(part)
        throw TenantError.moveFailed(
            range,
            reason: "\(key) differs between servers \(source.name) and \(target.name) after it was copied; "
                + "check for a TRUNCATE, or a trigger on \(target.name) that changes agent_data"
        )
    }

    /// Returns a server's spans, and throws if a partition is no longer watched by the triggers of `MoveWatch`.
    private func watchedSpans(on server: MoveServer, of tenants: TenantRange? = nil) async throws -> [TenantSpan] {
        let spans = try await server.spans(of: tenants ?? range)
        guard let table = spans.first(where: { $0.table != nil && $0.stamp == nil })?.table else { return spans }
        throw TenantError.moveFailed(
            range,
            reason: "the triggers of \(table) on server \(server.name) were disabled, so changes may have been missed"
        )
    }

    /// Returns the stamps of the target's partitions for these tenants.
    private func targetStamps(of tenants: TenantRange) async throws -> [String] {
        try await watchedSpans(on: target, of: tenants).compactMap(\.stamp)
    }

    /// Pauses writes, and tries to switch the range.
    ///
    /// The fence stops workers. The advisory lock stops all other programs, at the triggers of `MoveWatch`.
    private func pauseAndSwitch() async throws -> Outcome {
        let fenced = try await source.pool.query(
            "SELECT chard.move_fence($1, $2, $3, false)",
            moveIdentity + [.int(TenantMove.fenceSeconds)]
        )
        guard try fenced[0].bool(0) else { throw part.takenOver }

        let deadline = ContinuousClock.now + .seconds(TenantMove.fenceSeconds - Self.switchSeconds)
        guard try await source.waitForWriters(of: range, within: Self.writersTimeout) else {
            return .postponed(try await source.lookUpLockError(for: range))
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
            return .postponed(try await source.lookUpLockError(for: range))
        }
    }

    /// Copies the last changes, checks that the copy is still valid, and switches. Writes must be paused.
    private func finish(
        on connection: PostgresConnection,
        until deadline: ContinuousClock.Instant
    ) async throws -> Outcome {
        let tooSlow = TenantError.moveFailed(
            range,
            reason: "the last changes could not be copied within the write pause; reduce these tenants' writes"
        )
        guard try await copy.copyChanges(until: deadline) != nil else { return .postponed(tooSlow) }
        guard try await tables.copyLastChanges(until: deadline) else { return .postponed(tooSlow) }

        let spans = try await watchedSpans(on: source)
        guard spans.allSatisfy(progress.isVerified) else {
            return .postponed(.moveFailed(range, reason: "the partitions on server \(source.name) kept changing"))
        }
        try await checkCopyIsStillValid()

        guard try await advanceIDs(), try await tables.advanceSequences() else {
            return .postponed(try await target.lookUpLockError(for: range))
        }

        let hasSwitched = try await connection.query("SELECT chard.move_switch($1, $2)", moveIdentity)[0].bool(0)
        guard hasSwitched else { return .postponed(tooSlow) }
        _ = try await connection.query(
            "INSERT INTO chard.verified_partitions SELECT $1, unnest(string_to_array($2, ','))",
            [.text(part.record.id), .text(spans.compactMap(\.stamp).joined(separator: ","))]
        )
        return .switched
    }

    /// Throws if a table was altered or truncated since it was copied, or if deleting the source's rows is unsafe.
    private func checkCopyIsStillValid() async throws {
        let altered = TenantError.moveFailed(range, reason: "agent_data was altered or truncated during the copy")
        guard progress.filled.isSubset(of: try await targetStamps(of: range)) else { throw altered }
        guard try await MoveColumns(from: source, to: target, range) == copy.columns else { throw altered }
        try await tables.checkIsUnchanged(since: progress)
        try await source.checkDependents(range)
    }

    /// Makes the target's new IDs follow those that came with the range.
    ///
    /// - Returns: False if the sequence was locked.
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
