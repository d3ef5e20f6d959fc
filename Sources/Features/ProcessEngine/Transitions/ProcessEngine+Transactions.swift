import CeleryProtocol
import CeleryWorker
import ChardIO
import ChardPostgres
import Logging
import Synchronization

extension ProcessEngine {
    /// Retries until every request has its answer.
    func execute(_ batch: [ProcessRequest]) async {
        var batch = batch
        var backoff = Backoff(from: .milliseconds(50), to: .seconds(5))
        while true {
            for request in batch {
                guard let expires = request.origin?.expires, expires.microsecondsSince1970 < WallClock.microseconds
                else { continue }
                request.answer(.failure(ExceptionRecord.taskRevoked("expired")))
            }
            batch.removeAll(where: \.isAnswered)
            guard !batch.isEmpty else { return }
            do {
                try await transact(batch)
                return logOutage(nil)
            } catch let error as PostgresError where !error.isFinal {
                // 23505: another worker inserted the same process, which the next attempt sees. Class 40: a conflict.
                if error.sqlState != "23505", error.sqlState?.hasPrefix("40") != true {
                    logOutage(error)
                    // The transaction may have committed although the COMMIT got no answer.
                    await driver.renew()
                    for request in batch where !request.waitsForDatabase { request.answer(.failure(error)) }
                    if batch.allSatisfy(\.isAnswered) { return }
                }
                try? await Task.sleep(for: backoff.pause)
                backoff.grow()
            } catch {
                // One request is to blame, and must not fail the others.
                guard batch.count > 1 else { return batch[0].answer(.failure(error)) }
                await execute(Array(batch[..<(batch.count / 2)]))
                return await execute(Array(batch[(batch.count / 2)...]))
            }
        }
    }

    private func transact(_ requests: [ProcessRequest]) async throws {
        try await prepare()
        let driver = try await driver.id()
        var batch = ProcessBatch(
            requests,
            states,
            definitions,
            BatchArtifacts(artifacts, keys: celery.configuration.encryption.keys)
        )
        let (outcome, messages) = try await pool.withConnection { connection in
            try await batch.read(connection)
            return try await commit(try await self.outcome(of: batch, connection), batch.artifacts, driver, connection)
        }
        if sendsMessages { sender.send(messages) }
        for (request, answer) in outcome.answers { request.answer(answer) }
        for process in outcome.processes { batch.loader.remember(process) }
        for alert in outcome.alerts { celery.logger.error("processes: \(alert)") }
        for warning in outcome.warnings { celery.logger.warning("processes: \(warning)") }
        if outcome.affectsQuotas { Task { try? await self.admit() } }
    }

    private func commit(
        _ outcome: consuming BatchOutcome,
        _ artifacts: BatchArtifacts,
        _ driver: Int,
        _ connection: PostgresConnection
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

    /// Computes the outcome, and again whenever it turns out to need artifacts that are not in memory.
    private func outcome(of batch: ProcessBatch, _ connection: PostgresConnection) async throws -> BatchOutcome {
        while true {
            let outcome = BatchOutcome(batch)
            let missing = batch.artifacts.takeMissing()
            if missing.isEmpty { return outcome }
            batch.artifacts.add(try await artifacts.read(missing) { try await connection.query($0.sql, $0.parameters) })
        }
    }

    /// Logs one line when an outage begins, and one when it ends.
    private func logOutage(_ error: PostgresError?) {
        guard isInOutage.exchange(error != nil, ordering: .relaxed) != (error != nil) else { return }
        if let error {
            celery.logger.error("processes: \(error); retrying")
        } else {
            celery.logger.notice("processes: the database is available again")
        }
    }
}

extension PostgresError {
    /// Whether the data can never be stored. Other errors pass, or an operator fixes them.
    var isFinal: Bool {
        if case .invalid = kind { return true }
        return ["22", "54"].contains(sqlState?.prefix(2))
    }
}

extension PostgresError: ErrorWithRemedy {
    package var remedy: String? { sqlState == "42501" ? "grant this permission to the user in processes.url" : nil }
}
