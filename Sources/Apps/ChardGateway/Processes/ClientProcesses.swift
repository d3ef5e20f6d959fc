import CeleryWorker
import ChardPostgres
import ProcessEngine

/// The processes that one client can see: those of its project whose names it may use.
struct ClientProcesses: Sendable {
    let client: GatewayClient
    let engine: ProcessEngine
    let watch: ProcessWatch
    let timeout: Duration
    let clock: any EngineClock

    /// The response for an unknown process, and also for a process of another client.
    static let missing = Problem(.notFound, "the client has no process with this ID")

    /// Returns nil unless the process exists and the client can see it.
    func details(_ id: String) async throws -> ProcessDetails? {
        let details = try await reading(or: nil) { try await $0.process(id) }
        guard let details, owns(details.summary) else { return nil }
        return details
    }

    /// - Throws: `missing`, also for another client's process.
    func require(_ id: String) async throws -> ProcessDetails {
        guard let details = try await details(id) else { throw Self.missing }
        return details
    }

    func summaries(of ids: [String]) async throws -> [String: ProcessSummary] {
        let summaries = try await reading(or: [:]) { try await $0.summaries(of: ids) }
        return summaries.filter { owns($0.value) }
    }

    /// One page of the client's processes, with the newest first. The cursor is the ID of the last process of the
    /// previous page.
    func list(_ filter: ProcessFilter, after cursor: String?, limit: Int) async throws -> [ProcessSummary] {
        var last: ProcessSummary?
        if let cursor {
            last = try await summaries(of: [cursor])[cursor]
            if last == nil { throw Cursor.invalid }
        }
        return try await reading(or: []) { [client, last] engine in
            var filter = filter
            filter.project = client.processAccess.project
            filter.names = try await engine.names(limit: .max).filter(client.policy.allows(process:))
            return filter.names.isEmpty ? [] : try await engine.processes(filter, after: last, limit: limit)
        }
    }

    /// Runs `body` within `gateway.timeout`, and turns a value that PostgreSQL rejects into a `Problem`.
    func withEngine<Value: Sendable>(
        _ body: @escaping @Sendable (ProcessEngine) async throws -> Value
    ) async throws -> Value {
        do {
            return try await withDeadline(timeout, "the process database", clock: clock) { try await body(engine) }
        } catch let error as PostgresError where error.isAboutValue {
            throw Problem(.invalid, "a value cannot be stored; remove NUL characters from it")
        }
    }

    /// Runs a query.
    ///
    /// - Parameter empty: The result before the first definition is published, when the tables do not exist yet.
    private func reading<Value: Sendable>(
        or empty: Value,
        _ body: @escaping @Sendable (ProcessEngine) async throws -> Value
    ) async throws -> Value {
        do {
            return try await withEngine(body)
        } catch let error as PostgresError where error.isMissingTable {
            return empty
        }
    }

    private func owns(_ process: ProcessSummary) -> Bool {
        process.project == client.processAccess.project && client.policy.allows(process: process.name)
    }
}

extension PostgresError {
    /// Whether a value caused the error. SQLSTATE class 22 is "data exception".
    fileprivate var isAboutValue: Bool {
        if case .invalid = kind { return true }
        return sqlState?.hasPrefix("22") == true
    }
}
