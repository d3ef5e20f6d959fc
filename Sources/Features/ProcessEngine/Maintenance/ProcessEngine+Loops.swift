import CeleryProtocol
import CeleryWorker
import ChardDurableProcesses
import ChardPostgres
import ChardServices
import Logging
import Synchronization

/// A worker's background loops. Each has its own task, and only the polling of results and the search for lost steps
/// use Redis.
extension ProcessEngine {
    /// The `LIMIT` of the queries below. A full page means that more rows may be waiting.
    private static let pageSize = 500
    /// The fraction of the time that automatic deletion spends working.
    private static let clearingShare = 0.2
    /// Every how many rounds the recovery loop reviews the stored requests, and forgets what is unused.
    private static let roundsPerReview = 5
    private static let roundsPerCleanup = 30
    /// The pause between two pages of processes whose inputs are indexed.
    private static let indexingPause = Duration.milliseconds(50)

    var loops: [BackgroundLoop] {
        var loops = [timerLoop, admissionLoop, recoveryLoop, pruningLoop]
        if celery.results != nil {
            loops.append(pollingLoop)
            if celery.configuration.worker.remoteControl { loops.append(searchLoop) }
        }
        return loops
    }

    private var timerLoop: BackgroundLoop {
        loop("running the timers of durable processes", every: .milliseconds(100)) { [self] _ in
            try await wakeDue()
        }
    }

    private var admissionLoop: BackgroundLoop {
        loop("admitting queued durable processes", every: .milliseconds(500)) { [self] _ in
            try await admit()
            return nil
        }
    }

    private var recoveryLoop: BackgroundLoop {
        loop("recovering the messages of durable processes", every: .seconds(1)) { [self] round in
            try await takeOverFromDead()
            if round.isMultiple(of: Self.roundsPerReview) { try await reviewStoredRequests() }
            if round.isMultiple(of: Self.roundsPerCleanup) { try await forgetUnused() }
            return nil
        }
    }

    /// Indexes the inputs of old processes, and deletes those that have been kept long enough.
    private var pruningLoop: BackgroundLoop {
        let nextClearing = Mutex(ContinuousClock.now)
        return loop("pruning the history of durable processes", every: .seconds(5)) { [self] _ in
            let hasMoreToIndex = try await indexEarlier()
            if let age = settings.keep, nextClearing.withLock({ $0 <= .now }) {
                let count = try await clear(HistoryFilter(olderThan: age), share: Self.clearingShare, isExclusive: true)
                if count > 0 { celery.logger.info("processes: deleted \(count) old processes from the history") }
                let interval = Self.clearingInterval(keeping: age)
                nextClearing.withLock { $0 = .now + interval }
            }
            return hasMoreToIndex ? Self.indexingPause : nil
        }
    }

    /// The time between two deletions: a hundredth of the time that processes are kept, from a second to ten minutes.
    private static func clearingInterval(keeping age: Duration) -> Duration {
        min(max(age / 100, .seconds(1)), .seconds(600))
    }

    private var pollingLoop: BackgroundLoop {
        loop("polling the results of process steps", every: .milliseconds(500)) { [self] _ in
            try await pollResults()
        }
    }

    private var searchLoop: BackgroundLoop {
        loop("searching for lost process steps", every: searchInterval) { [self] round in
            try await searchForLostSteps(isFirst: round == 0)
            return nil
        }
    }

    /// A loop that prepares the tables before each round. An outage of the database passes, but a missing permission
    /// makes the worker unready.
    private func loop(
        _ activity: String,
        every interval: Duration,
        _ job: @escaping BackgroundLoop.Job
    ) -> BackgroundLoop {
        BackgroundLoop(
            activity,
            every: interval,
            for: celery,
            stopsWork: { $0 is PostgresError && ErrorKind($0).needsOperator },
            job: { [self] round in
                try await prepare()
                return try await job(round)
            }
        )
    }

    /// Wakes the processes whose timers are due.
    ///
    /// One query finds everything that must not wait: due timers, requests that raced their start, and messages that
    /// clients have left. It postpones the timers, so that other workers skip them. The transition then sets the right
    /// time.
    ///
    /// - Returns: Zero if more work may be waiting, or nil for the usual interval.
    private func wakeDue() async throws -> Duration? {
        let rows = try await pool.query(
            """
            WITH due AS (
              UPDATE chard.processes SET wake_at = now() + interval '10 s' WHERE id = ANY (ARRAY(
                SELECT id FROM chard.processes WHERE wake_at <= now() ORDER BY wake_at
                LIMIT \(Self.pageSize) FOR UPDATE SKIP LOCKED
              )) RETURNING id
            ) SELECT id::text FROM due UNION ALL (\(StoredRequest.overlooked(within: "3 s")))
            UNION ALL (SELECT NULL FROM chard.process_messages WHERE driver = \(ProcessDriver.anyWorker) LIMIT 1)
            """
        )
        let keys = try rows.compactMap { try $0.nullableText(0) }
        let requests = keys.map { ProcessRequest($0, .command(.fireTimers), waitsForDatabase: true) }
        enqueue(requests)

        // A row without a key means that clients have left messages.
        let hasMoreMessages = keys.count < rows.count ? try await takeOverFromClients() : false
        guard keys.count >= Self.pageSize else { return hasMoreMessages ? .zero : nil }

        // The next page is read only after this one is applied, so that requests do not pile up.
        _ = try? await requests.last?.wait()
        return .zero
    }

    /// Applies early requests that the timer loop has missed, and drops those whose process never started.
    private func reviewStoredRequests() async throws {
        let overlooked = try await pool.query(StoredRequest.overlooked(within: "100 years"))
        await applyToEach(try overlooked.map { try $0.text(0) }, .fireTimers)

        while !Task.isCancelled {
            let rows = try await pool.query(
                """
                DELETE FROM chard.process_requests WHERE (process, task) IN (
                  SELECT process, task FROM chard.process_requests WHERE received < now() - interval '\(StoredRequest.lifetime)'
                  ORDER BY received LIMIT \(Self.pageSize) FOR UPDATE SKIP LOCKED
                ) RETURNING label, task, request::text
                """
            )
            for row in rows {
                try logDroppedRequest(row)
            }
            if rows.count < Self.pageSize { return }
        }
    }

    /// Logs a deleted row of `chard.process_requests` if it held a request that was never applied.
    private func logDroppedRequest(_ row: PostgresRow) throws {
        let id = try row.text(0)
        let task = try row.text(1)
        guard !task.isEmpty, let request = try row.nullableBytes(2).map(StoredJSON.parse) else { return }
        let summary = [request["kind"], request["name"]].compactMap { $0?.stringValue }.joined(separator: " ")
        celery.logger.warning(
            "processes: dropped the \(summary) (task \(task)), because process \(id) did not start within \(StoredRequest.lifetime)"
        )
    }

    /// Ages the caches, and deletes the registrations of drivers that died long ago.
    private func forgetUnused() async throws {
        artifacts.forgetUnused()
        states.age()
        _ = try await pool.query("DELETE FROM chard.process_drivers WHERE seen < now() - interval '1 h'")
    }
}
