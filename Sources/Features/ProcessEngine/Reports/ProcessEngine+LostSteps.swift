import CeleryProtocol
import CeleryWorker
import ChardDurableProcesses
import ChardPostgres
import ChardStores
import Logging
import Synchronization

/// Ends the attempts whose message was purged, flushed, or lost after an early acknowledgement. They are in doubt.
///
/// The workers take turns, and share a `MissingSteps` in Redis.
extension ProcessEngine {
    /// The maximum number of processes in one search.
    private static let searchSize = 1000

    /// Whether a subprocess that has a row is still running.
    private enum SubprocessStatus {
        case running, ended
    }

    /// The time between two searches: a quarter of a lease, but from 1 to 15 seconds.
    var searchInterval: Duration { min(max(celery.configuration.worker.leaseDuration / 4, .seconds(1)), .seconds(15)) }

    /// The milliseconds for which a step must be missing. The leased task of a dead worker is back in its queue well
    /// before.
    private var searchGrace: Int {
        let worker = celery.configuration.worker
        return (worker.leaseDuration * 2 + worker.leaseCheck).milliseconds
    }

    /// Runs one search, if it is this worker's turn.
    ///
    /// - Parameter isFirst: Whether this is the first round, which creates the record even if no process is running.
    func searchForLostSteps(isFirst: Bool) async throws {
        // Polling moves each process to the back of this order, so all are searched in turn.
        let rows = try await pool.query(
            """
            SELECT (extract(epoch FROM now()) * 1000)::bigint, id::text FROM (SELECT) one LEFT JOIN (
              SELECT id FROM chard.processes WHERE poll_at IS NOT NULL ORDER BY poll_at LIMIT \(Self.searchSize)
            ) polled ON true
            """
        )
        let now = try rows[0].int(0)
        let keys = try rows.compactMap { try $0.nullableText(1) }
        guard isFirst || !keys.isEmpty else { return }

        // Several databases may share a result backend.
        let name = TaskID.named(settings.url.map { "\($0)" } ?? "")
        do {
            try await celery.takeTurn(inSearch: name, every: searchInterval) { stored in
                let previous = stored.flatMap { try? CeleryDecoder().decode(MissingSteps.self, json: $0) }
                var record = previous ?? MissingSteps(since: now)
                let processes = Set(keys).union(record.entries.values.map(\.process))
                try await search(processes, updating: &record, now: now)
                hasSearchFailed.store(false, ordering: .relaxed)
                return try CeleryEncoder().json(record)
            }
        } catch let error where !(error is PostgresError) {
            // This does not affect the worker's health, because a worker needs no permission to send remote control
            // commands.
            if !Task.isCancelled, !hasSearchFailed.exchange(true, ordering: .relaxed) {
                celery.logger.warning("processes: cannot search for lost steps: \(error)")
            }
        }
    }

    /// Looks for the awaited steps of these processes, updates the record, and reports the steps that are lost.
    private func search(_ processes: Set<String>, updating record: inout MissingSteps, now: Int) async throws {
        let steps = try await awaitedSteps(of: processes, before: now - searchInterval.milliseconds)
        let ids = Set(steps.map(\.id))
        record.entries = record.entries.filter { ids.contains($0.key) }

        let subprocesses = try await subprocesses(of: steps)
        // A step whose subprocess is running is not lost. The subprocess's own steps are searched instead.
        var candidates: [StepFinder.Step] = []
        for step in steps {
            if let key = step.subprocess, subprocesses[key] == .running {
                record.entries[step.id] = nil
            } else {
                candidates.append(step)
            }
        }

        // Neither is a step whose message, or whose subprocess's report, has yet to be sent.
        guard !candidates.isEmpty, let unsent = try await processesWithUnsentMessages() else { return }
        let sent = candidates.filter { step in
            if let key = step.subprocess, unsent.contains(key) { return false }
            return !unsent.contains(step.process)
        }

        let lost = try await findLost(among: sent, updating: &record, now: now)
        await reportLoss(of: lost, subprocesses: Set(subprocesses.keys))
    }

    /// Searches for the steps, records the findings, and returns the steps that have been missing for long enough.
    private func findLost(
        among steps: [StepFinder.Step],
        updating record: inout MissingSteps,
        now: Int
    ) async throws -> [StepFinder.Step] {
        var finder = try await StepFinder(celery)
        record.noteCeleryWorkers(on: finder.workers.celeryQueues, now: now)
        let findings = try await finder.search(steps, record: record)
        var lost: [StepFinder.Step] = []
        for step in steps {
            let finding = findings[step.id] ?? .unknown
            if record.update(step.id, of: step.process, with: finding, grace: searchGrace, now: now) {
                lost.append(step)
            }
        }
        return lost
    }

    /// Fails the lost steps, which leaves them in doubt.
    ///
    /// - Parameter subprocesses: The keys of the subprocesses that exist.
    private func reportLoss(of steps: [StepFinder.Step], subprocesses: Set<String>) async {
        await withDiscardingTaskGroup { group in
            for step in steps {
                celery.logger.warning("processes: task \(step.id) of process \(step.process) was lost")
                group.addTask { await self.reportLoss(of: step, subprocesses: subprocesses) }
            }
        }
    }

    private func reportLoss(of step: StepFinder.Step, subprocesses: Set<String>) async {
        let text = "its task was lost: it is in no queue and on no worker, and has no result"
        // A subprocess that never started has had no effect, and could not reply to a compensation.
        if case .subprocess(let start) = step.awaited.target, let key = step.subprocess, !subprocesses.contains(key) {
            try? await report(.failed(call: start, text, type: ErrorType.lost), to: step.process)
        }
        let loss = ProcessCommand.failed(call: step.awaited.call, text, type: ErrorType.lost, inDoubt: true)
        try? await report(loss, to: step.process)
    }

    /// The calls that these processes wait for, of jobs that began before `time`.
    private func awaitedSteps(of keys: Set<String>, before time: Int) async throws -> [StepFinder.Step] {
        guard !keys.isEmpty else { return [] }
        var steps: [StepFinder.Step] = []
        for process in try await load(Array(keys)) {
            if definitions[process.name, process.version] == nil {
                let key = DefinitionStore.Key(name: process.name, version: process.version)
                // A definition that only a later release can read must not hide the other processes.
                _ = try? await pool.withConnection { try await self.definitions.load([key], $0) }
            }
            guard let definition = definitions[process.name, process.version] else { continue }
            for awaited in process.state.awaitedCalls(definition) where awaited.began < time {
                let id = ProcessID.of(call: awaited.call, by: process.key)
                steps.append(StepFinder.Step(id: id, process: process.key, awaited: awaited))
            }
        }
        return steps
    }

    /// The status of each subprocess that exists, by its key.
    private func subprocesses(of steps: [StepFinder.Step]) async throws -> [String: SubprocessStatus] {
        let keys = steps.compactMap(\.subprocess)
        guard !keys.isEmpty else { return [:] }
        let sql = "SELECT id::text, ended IS NULL FROM chard.processes WHERE id = ANY ($1::uuid[])"
        var statuses: [String: SubprocessStatus] = [:]
        for row in try await pool.query(sql, [ArrayText.of(keys)]) {
            statuses[try row.text(0)] = try row.bool(1) ? .running : .ended
        }
        return statuses
    }

    /// The keys of the processes that have unsent messages, or nil if there are too many messages to read.
    private func processesWithUnsentMessages() async throws -> Set<String>? {
        let sql = "SELECT message::text FROM chard.process_messages ORDER BY id LIMIT \(Self.searchSize)"
        let rows = try await pool.query(sql)
        guard rows.count < Self.searchSize else { return nil }
        return Set(try rows.compactMap { ProcessMessage(json: try StoredJSON.parse(try $0.bytes(0)))?.process })
    }
}
