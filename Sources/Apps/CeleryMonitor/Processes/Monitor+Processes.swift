import ChardAlerts
import ChardDurableProcesses
import ChardMonitorModel
import ChardPostgres
import ProcessEngine

extension Monitor {
    /// Runs `body` on the process database.
    ///
    /// - Throws: `PageError` for a missing process and for errors of the database. Other errors pass through.
    func withProcessEngine<Value: Sendable>(
        _ body: @escaping @Sendable (ProcessEngine) async throws -> Value
    ) async throws -> Value {
        guard let processes else {
            throw PageError.unavailable(
                "The process database is not configured. Set processes.url in queues.yaml, or CHARD_PROCESSES_URL."
            )
        }
        do {
            return try await ask(.processes) { try await body(processes) }
        } catch let missing as ProcessMissing {
            throw PageError.notFound("No process has the ID \(Format.short(missing.id, 255)).")
        } catch let error as PostgresError {
            if error.isMissingTable {
                throw PageError.notFound(
                    "No definitions are published yet. Run \(commands.chard) process publish processes/"
                )
            }
            // SQLSTATE class 22 means that the request contains a value that PostgreSQL does not accept.
            if case .invalid = error.kind { throw PageError.badRequest("A value is invalid: \(error)") }
            if error.sqlState?.hasPrefix("22") == true { throw PageError.badRequest("A value is invalid: \(error)") }
            throw PageError.unavailable("The process database is unavailable: \(error)")
        }
    }

    /// A process with its definition, without reading its history.
    func definition(of id: String) async throws -> (ProcessSummary, ProcessDefinition) {
        try await withProcessEngine { engine in
            guard let summary = try await engine.summary(of: id), let version = SemanticVersion(summary.version),
                let (definition, _) = try await engine.definition(summary.name, version)
            else { throw ProcessMissing(id: id) }
            return (summary, definition)
        }
    }
}
