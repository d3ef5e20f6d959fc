import CeleryProtocol
import CeleryWorker
import ChardDurableProcesses
import ChardPostgres
import ChardStores

/// Finds tasks that ended without a report: Celery calls no errback for revoked, expired and unknown tasks.
///
/// A process with open calls has a time in `poll_at`. Workers take the most overdue first, so none starves.
extension ProcessEngine {
    /// The time from sending a task to the first poll, as a PostgreSQL interval.
    static let firstPoll = "3 s"
    /// The number of processes in one round, and of results in one request.
    private static let pollSize = 200
    /// The milliseconds without a change after which an ended process stops waiting for late results.
    private static let lateResultTimeout = 86_400_000
    /// Milliseconds by which a worker's clock may be behind the database's.
    private static let clockSkew: Int64 = 60_000
    /// A poll takes time in proportion to the number of jobs, so processes with more jobs are polled less often.
    private static let largeProcessSize = 100
    /// The pause after a full round, as a multiple of the round's duration, and its limit.
    private static let pauseFactor = 9
    private static let maxPause = Duration.seconds(5)

    /// A deviation from the usual time of a process's next poll.
    private enum PollChange {
        case postpone(milliseconds: Int)
        /// The polling ends, unless the process has changed since it was read.
        case stop

        /// What is added to `poll_at`. Adding NULL clears that column.
        var delay: Int? { if case .postpone(let milliseconds) = self { milliseconds } else { nil } }
    }

    /// A call whose stored result is polled.
    private struct OpenCall {
        let process: String
        let call: Int
        let isLate: Bool
        /// When the process started, in milliseconds since 1970.
        let started: Int
    }

    /// Reads the stored results of the open calls of the most overdue processes, and reports those that have ended.
    ///
    /// - Returns: The delay before the next round, or nil for the usual one. A backlog takes at most a tenth of the
    ///   time.
    func pollResults() async throws -> Duration? {
        let began = ContinuousClock.now
        // The interval grows with the time since the last change.
        let rows = try await pool.query(
            """
            UPDATE chard.processes SET poll_at = now() + greatest(interval '2 s', least(
              (now() - changed) / 4, CASE WHEN ended IS NULL THEN interval '10 s' ELSE interval '5 min' END
            )) WHERE id = ANY (ARRAY(
              SELECT id FROM chard.processes WHERE poll_at <= now() ORDER BY poll_at LIMIT \(Self.pollSize)
              FOR UPDATE SKIP LOCKED
            )) RETURNING id::text, (extract(epoch FROM now()) * 1000)::bigint
            """
        )
        guard let now = try rows.first?.int(1) else { return nil }
        let processes = try await load(try rows.map { try $0.text(0) })

        var calls: [String: OpenCall] = [:]
        var changes: [(process: StoredProcess, change: PollChange)] = []
        for process in processes {
            let state = process.state
            let hasStoppedWaiting = state.status.isOver && now - process.progress.time > Self.lateResultTimeout
            let open = hasStoppedWaiting ? [] : state.openCalls
            for (call, isLate) in open {
                calls[ProcessID.of(call: call, by: process.key)] =
                    OpenCall(process: process.key, call: call, isLate: isLate, started: state.started)
            }
            if open.isEmpty {
                changes.append((process, .stop))
            } else if state.size > Self.largeProcessSize {
                changes.append((process, .postpone(milliseconds: state.size)))
            }
        }
        try await reschedulePolls(changes)
        try await reportEnded(calls)

        guard rows.count == Self.pollSize else { return nil }
        return min((ContinuousClock.now - began) * Self.pauseFactor, Self.maxPause)
    }

    /// Reports the calls that have a final state in the result backend. `calls` is keyed by task ID.
    private func reportEnded(_ calls: [String: OpenCall]) async throws {
        let ids = Array(calls.keys)
        for start in stride(from: 0, to: ids.count, by: Self.pollSize) {
            let ends = try await celery.finalStates(of: Array(ids[start...].prefix(Self.pollSize)))
            await withDiscardingTaskGroup { group in
                for (id, end) in ends {
                    guard let call = calls[id], let report = Self.command(for: end, of: call) else { continue }
                    group.addTask { try? await self.report(report, to: call.process) }
                }
            }
        }
    }

    /// The report for a call's stored final state, or nil if that state does not count.
    private static func command(for end: StoredFinalState, of open: OpenCall) -> ProcessCommand? {
        switch end {
        case .unreadable(let reason): return .unexplained(call: open.call, "its result could not be read: \(reason)")
        case .readable(let meta):
            // A revoke marks a task even if it is running, so its real end may still come.
            if open.isLate, meta.status == .revoked { return nil }
            // An older result belongs to a deleted process that had the same ID.
            if let done = meta.doneAt, done.microsecondsSince1970 / 1000 < Int64(open.started) - clockSkew {
                return nil
            }
            return ProcessCommand(call: open.call, meta)
        }
    }

    /// Reads states without locking them. A process that cannot be read is left out, and does not hide the others.
    func load(_ keys: [String]) async throws -> [StoredProcess] {
        let loader = ProcessLoader(keys, states)
        do {
            return try await pool.withConnection { connection in
                let select = loader.select(locks: false)
                let rows = try await connection.query(select.sql, select.parameters)
                return Array(try await loader.load(rows, connection).values)
            }
        } catch let error where !(error is PostgresError) {
            guard keys.count > 1 else { return [] }
            let middle = keys.count / 2
            return try await load(Array(keys[..<middle])) + load(Array(keys[middle...]))
        }
    }

    private func reschedulePolls(_ changes: [(process: StoredProcess, change: PollChange)]) async throws {
        guard !changes.isEmpty else { return }
        var milliseconds = ArrayText()
        for (_, change) in changes { milliseconds.append(change.delay) }
        _ = try await pool.query(
            """
            UPDATE chard.processes p SET poll_at = p.poll_at + l.delay * interval '1 ms' FROM (
              SELECT r.id, r.delay FROM unnest($1::uuid[], $2::int[], $3::int[]) AS r (id, events, delay)
              JOIN chard.processes o ON o.id = r.id WHERE r.delay IS NOT NULL OR o.events = r.events
              FOR UPDATE OF o SKIP LOCKED
            ) l WHERE p.id = l.id
            """,
            [
                ArrayText.of(changes.map(\.process.key)),
                ArrayText.of(changes.map(\.process.progress.events)),
                milliseconds.value,
            ]
        )
    }
}
