import CeleryProtocol
import CeleryWorker
import ChardDurableProcesses
import ChardPostgres
import Logging
import Synchronization

/// Looks after what nobody reports: times that have come, messages of drivers that died, tasks whose reports were lost.
extension ProcessEngine {
    /// How often it looks.
    private static let interval = Duration.milliseconds(500)
    /// How often the history is looked after.
    private static let leisure = Duration.seconds(5)
    /// After that long a task is asked for, in case that its report was lost.
    private static let silence = "30 s"

    /// Goes on until its task is cancelled.
    func keep() async {
        await loop("running the timers of durable processes", every: Self.interval) { [self] turn in
            try await prepare()
            try await wakeDue()
            try await admit()
            if turn.isMultiple(of: 2) { try await takeOver() }
            if turn.isMultiple(of: 60) { try await askForLost() }
            return nil
        }
    }

    /// An outage of the database passes, but a missing permission does not.
    private func loop(_ what: String, every interval: Duration, _ job: @escaping BackgroundLoop.Job) async {
        await BackgroundLoop(what, every: interval, for: celery, stopsWork: { ErrorKind($0).isMending }, job: job).run()
    }

    /// Work on the history, which has time: a small step, then a pause.
    func tidy() async {
        let clearing = Mutex(ContinuousClock.now)
        await loop("pruning the history of durable processes", every: Self.leisure) { [self] _ in
            artifacts.forgetUnused()
            try await prepare()
            let isBusy = try await indexEarlier()
            if let age = settings.keep, clearing.withLock({ $0 <= .now }) {
                let count = try await clear(HistoryFilter(olderThan: age), share: 0.2, isAlone: true)
                if count > 0 { celery.logger.info("processes: \(count) that ended long ago are cleared away") }
                clearing.withLock { $0 = .now + min(max(age / 100, .seconds(1)), .seconds(600)) }
            }
            return isBusy ? .milliseconds(50) : nil
        }
    }

    /// Whoever finds them first moves their time on, so that others look elsewhere; the transition sets the right one.
    private func wakeDue() async throws {
        while !Task.isCancelled {
            let rows = try await pool.query(
                """
                UPDATE chard.processes SET wake_at = now() + interval '10 s' WHERE id = ANY (ARRAY(
                  SELECT id FROM chard.processes WHERE wake_at <= now() ORDER BY wake_at LIMIT 500 FOR UPDATE SKIP LOCKED
                )) RETURNING id::text
                """
            )
            let ids = try rows.map { try $0.text(0) }
            await tell(ids, .look)
            if ids.count < 500 { return }
        }
    }

    /// Sends what drivers have left that are not seen any more.
    private func takeOver() async throws {
        let own = try await driver.id()
        while !Task.isCancelled {
            let rows = try await pool.query(
                """
                UPDATE chard.process_messages SET driver = $1 WHERE id = ANY (ARRAY(
                  SELECT id FROM chard.process_messages m WHERE driver <> $1 AND NOT EXISTS (
                    SELECT 1 FROM chard.process_drivers d WHERE d.id = m.driver AND d.seen > now() - interval '\(ProcessDriver.patience)'
                  ) ORDER BY id LIMIT 500 FOR UPDATE SKIP LOCKED
                )) RETURNING id, message::text
                """,
                [.int(own)]
            )
            let items: [ProcessCourier.Item]
            do { items = try await read(rows) } catch {
                // They are this driver's now, and nobody would send them; under another number it finds them again.
                await driver.renew()
                throw error
            }
            if !items.isEmpty {
                celery.logger.notice("processes: sending \(items.count) messages that a dead worker has left")
            }
            courier.send(items, mayRepeat: true)
            if rows.count < 500 { return }
        }
    }

    /// - Parameter rows: Ids of messages, and their JSON.
    private func read(_ rows: PostgresRows) async throws -> [ProcessCourier.Item] {
        var items: [ProcessCourier.Item] = []
        for row in rows {
            guard let message = ProcessMessage(json: try JSONParser.parse(try row.bytes(1))) else { continue }
            do {
                let values = try await artifacts.read(Set(message.artifacts.values)) {
                    try await pool.query($0.sql, $0.parameters)
                }
                items.append((try row.int(0), message.filled(values)))
            } catch is ProcessRefusal {
                // Its process was cleared away: nobody waits for it.
                let sql = "DELETE FROM chard.process_messages WHERE id = $1"
                _ = try await pool.query(sql, [.int(try row.int(0))])
            }
        }
        return items
    }

    /// Tasks that nobody knew, or that were revoked, end without a word; the result backend has it.
    private func askForLost() async throws {
        _ = try await pool.query("DELETE FROM chard.process_drivers WHERE seen < now() - interval '1 h'")
        guard celery.configuration.resultBackend.url != nil else { return }
        let rows = try await pool.query(
            """
            SELECT \(StoredProcess.columns) FROM chard.processes
            WHERE status <> 'completed' AND status IN ('running', 'undoing', 'stuck')
              AND changed < now() - interval '\(Self.silence)'
            ORDER BY random() LIMIT 500
            """
        )
        for row in rows {
            let process = try StoredProcess(row)
            for step in process.state.steps.values {
                for job in [step.job] + step.items where job.isActive {
                    let call = job.status == .undoing ? job.undoCall : job.call
                    try await ask(process.id, call)
                }
            }
        }
    }

    private func ask(_ process: String, _ call: Int) async throws {
        let id = ProcessID.of(call: call, by: process)
        guard call > 0, let meta = try await celery.result(id).meta(), meta.status.isReady else { return }
        let command: ProcessCommand =
            meta.status == .success
            ? .succeeded(call: call, meta.result) : .failed(call: call, await failure(of: id))
        _ = try await submit(process, .command(command), isPatient: false)
    }
}

extension PostgresError: ErrorWithRemedy {
    package var remedy: String? { sqlState == "42501" ? "grant this permission to the user in processes.url" : nil }
}
