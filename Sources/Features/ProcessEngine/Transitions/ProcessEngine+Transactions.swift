import CeleryProtocol
import CeleryWorker
import ChardIO
import ChardPostgres
import Logging
import Synchronization

extension ProcessEngine {
    /// Applies a batch in one transaction, and retries until every request has its reply.
    func execute(_ batch: [ProcessRequest]) async {
        var batch = batch
        var backoff = Backoff(from: .milliseconds(50), to: .seconds(5))
        while true {
            Self.failExpired(batch)
            batch.removeAll(where: \.isComplete)
            guard !batch.isEmpty else { return }
            do {
                try await transact(batch)
                return noteEndOfOutage()
            } catch let error as PostgresError where !error.isFinal {
                if !error.isConflict {
                    await handleOutage(error, during: batch)
                    if batch.allSatisfy(\.isComplete) { return }
                }
                try? await Task.sleep(for: backoff.pause)
                backoff.grow()
            } catch {
                return await isolate(error, in: batch)
            }
        }
    }

    /// Fails the requests that do not wait for the database.
    private func handleOutage(_ error: PostgresError, during batch: [ProcessRequest]) async {
        noteOutage(error)
        // The transaction may have committed although the COMMIT got no response.
        await driver.renew()
        for request in batch where !request.waitsForDatabase {
            request.complete(with: .failure(error))
        }
    }

    /// Halves a batch until the request that causes an error is alone, so that it does not fail the others.
    private func isolate(_ error: any Error, in batch: [ProcessRequest]) async {
        guard batch.count > 1 else { return batch[0].complete(with: .failure(error)) }
        let middle = batch.count / 2
        await execute(Array(batch[..<middle]))
        await execute(Array(batch[middle...]))
    }

    /// Fails the requests whose senders have stopped waiting, so that they are not applied later.
    private static func failExpired(_ requests: [ProcessRequest]) {
        for request in requests {
            guard let expires = request.origin?.expires, expires.microsecondsSince1970 < WallClock.microseconds
            else { continue }
            request.complete(with: .failure(ExceptionRecord.taskRevoked("expired")))
        }
    }

    /// Runs the transaction. Only after its commit does it send messages, reply to the requests and cache the states.
    private func transact(_ requests: [ProcessRequest]) async throws {
        try await prepare()
        let driver = try await driver.id()
        var batch = ProcessBatch(
            requests,
            states: states,
            definitions: definitions,
            artifacts: BatchArtifacts(artifacts, keys: celery.configuration.encryption.keys)
        )
        let (outcome, messages) = try await pool.withConnection { connection in
            try await batch.read(connection)
            let outcome = try await self.outcome(of: batch, on: connection)
            return try await commit(outcome, artifacts: batch.artifacts, driver: driver, on: connection)
        }

        if sendsMessages { sender.send(messages) }
        for (request, reply) in outcome.replies { request.complete(with: reply) }
        for process in outcome.processes { batch.loader.remember(process) }
        for alert in outcome.alerts { celery.logger.error("processes: \(alert)") }
        for warning in outcome.warnings { celery.logger.warning("processes: \(warning)") }
        if outcome.affectsQuotas { Task { try? await self.admit() } }
    }

    /// Stores the outcome and its messages in one round trip, and returns both.
    private func commit(
        _ outcome: consuming BatchOutcome,
        artifacts: BatchArtifacts,
        driver: Int,
        on connection: PostgresConnection
    ) async throws -> (BatchOutcome, [ProcessSender.Item]) {
        let messages = outcome.messages.map { (id: self.driver.nextMessage(of: driver), message: $0) }
        for (id, message) in messages { outcome.changes.add(message, id: id) }
        var statements = outcome.changes.statements(driver: sendsMessages ? driver : ProcessDriver.anyWorker)
        statements += try artifacts.statements(for: outcome.changes.artifacts)
        guard try await connection.pipeline(statements + ["COMMIT"]).last?.command == "COMMIT" else {
            throw PostgresError(.server(sqlState: "40000"), "the transaction was rolled back")
        }
        return (outcome, messages)
    }

    /// Computes the outcome. It does so again whenever it turns out to need artifacts that are not in memory.
    private func outcome(of batch: ProcessBatch, on connection: PostgresConnection) async throws -> BatchOutcome {
        while true {
            let outcome = BatchOutcome(batch)
            let missing = batch.artifacts.takeMissing()
            if missing.isEmpty { return outcome }
            let loaded = try await artifacts.read(missing) { try await connection.query($0.sql, $0.parameters) }
            batch.artifacts.add(loaded)
        }
    }

    /// Records that the database is unavailable. Only the first error of an outage is logged.
    private func noteOutage(_ error: PostgresError) {
        let wasInOutage = isInOutage.exchange(true, ordering: .relaxed)
        if !wasInOutage { celery.logger.error("processes: \(error); retrying") }
    }

    private func noteEndOfOutage() {
        let wasInOutage = isInOutage.exchange(false, ordering: .relaxed)
        if wasInOutage { celery.logger.notice("processes: the database is available again") }
    }
}

extension PostgresError {
    /// Whether the data can never be stored. Other errors pass, or an operator fixes them.
    var isFinal: Bool {
        if case .invalid = kind { return true }
        // The classes "data exception" and "program limit exceeded".
        return ["22", "54"].contains(sqlState?.prefix(2))
    }

    /// Whether a concurrent transaction caused the error, so that the next attempt can succeed.
    fileprivate var isConflict: Bool {
        guard let sqlState else { return false }
        // 23505 means that another worker inserted the same process. Class 40 is "transaction rollback".
        return sqlState == "23505" || sqlState.hasPrefix("40")
    }
}

extension PostgresError: ErrorWithRemedy {
    /// The fix for `insufficient_privilege`.
    package var remedy: String? { sqlState == "42501" ? "grant this permission to the user in processes.url" : nil }
}
