import CeleryProtocol
import ChardDurableProcesses
import ChardPostgres

/// Queries for pages and commands. They change nothing and block no process.
extension ProcessEngine {
    /// One page of processes, the newest first.
    ///
    /// - Parameters:
    ///   - filter: Selects the processes.
    ///   - last: The last process of the previous page, or nil for the first page.
    ///   - limit: The maximum number of processes.
    package func processes(
        _ filter: ProcessFilter = ProcessFilter(),
        after last: ProcessSummary? = nil,
        limit: Int = 50
    ) async throws -> [ProcessSummary] {
        try await prepare(createsTables: false)

        // A search by input needs the index keys of every process name, and starts from the most selective index.
        var names = [String]()
        var counts = [Int]()
        if !filter.inputs.isEmpty {
            if filter.name == nil { names = try await self.names(limit: .max) }
            if let counting = ProcessQuery.counting(filter, names: names) {
                counts = try await readers.query(counting.sql, counting.parameters).map { try $0.int(0) }
            }
        }

        var query = ProcessQuery(filter, names: names)
        let statement = query.statement(ProcessQuery.drivingIndex(counts, filter), after: last, limit: limit)
        let rows = try await readers.query(statement.sql, statement.parameters)
        return try rows.map(ProcessSummary.init)
    }

    /// The summary of one process, or nil if it does not exist.
    package func summary(of id: String) async throws -> ProcessSummary? {
        try await prepare(createsTables: false)
        let id = ProcessID.of(task: id)
        let sql = "SELECT \(ProcessSummary.columns) FROM chard.processes WHERE id = $1::uuid"
        return try await readers.query(sql, [.text(id)]).first.map(ProcessSummary.init)
    }

    /// The processes with these IDs, by the ID that was given.
    package func summaries(of ids: [String]) async throws -> [String: ProcessSummary] {
        try await prepare(createsTables: false)
        let keys = Dictionary(grouping: ids, by: ProcessID.of(task:))
        let sql = "SELECT \(ProcessSummary.columns) FROM chard.processes WHERE id = ANY ($1::uuid[])"
        let processes = try await readers.query(sql, [ArrayText.of(keys.keys)]).map(ProcessSummary.init)

        var summaries: [String: ProcessSummary] = [:]
        for process in try await withApprovals(processes) {
            for id in keys[process.id] ?? [] {
                summaries[id] = process
            }
        }
        return summaries
    }

    /// The same processes, with `needsApproval` set.
    package func withApprovals(_ processes: [ProcessSummary]) async throws -> [ProcessSummary] {
        let running = processes.filter { $0.status == .running }.map(\.id)
        guard !running.isEmpty else { return processes }
        let sql = "SELECT process::text FROM chard.process_approvals WHERE process = ANY ($1::uuid[])"
        let waiting = Set(try await readers.query(sql, [ArrayText.of(running)]).map { try $0.text(0) })
        return processes.map { process in
            var process = process
            process.needsApproval = waiting.contains(process.id)
            return process
        }
    }

    /// The processes whose key begins with this text.
    package func summaries(withPrefix prefix: String, limit: Int) async throws -> [ProcessSummary] {
        let padding = ProcessID.smallestKey.dropFirst(prefix.count)
        let bounds = [prefix + padding, prefix + padding.replacing("0", with: "f")]
        guard bounds.allSatisfy(ProcessID.isUUID) else { return [] }
        try await prepare(createsTables: false)
        let sql =
            "SELECT \(ProcessSummary.columns) FROM chard.processes WHERE id BETWEEN $1::uuid AND $2::uuid LIMIT $3"
        return try await readers.query(sql, bounds.map { .text($0) } + [.int(limit)]).map(ProcessSummary.init)
    }

    /// The current inputs of the processes with these keys, without reading their whole histories.
    package func inputs(of keys: [String]) async throws -> [String: CeleryMap] {
        guard !keys.isEmpty else { return [:] }
        let rows = try await readers.query(
            """
            SELECT process::text, events::text FROM chard.process_events
            WHERE process = ANY ($1::uuid[]) AND (number <= 1 OR events::text LIKE '%corrected%') ORDER BY number
            """,
            [ArrayText.of(keys)]
        )
        var latest: [String: ProcessEvent] = [:]
        for row in rows {
            for event in try StoredProcess.events(try row.bytes(1)) where [.started, .corrected].contains(event.kind) {
                latest[try row.text(0)] = event
            }
        }

        let values = try await readArtifacts(Set(latest.values.compactMap(\.artifact)))
        return latest.compactMapValues { event in
            let input = event.artifact.flatMap { values[$0] } ?? event.value
            return input?.mapValue
        }
    }

    /// One process with its history, or nil if it does not exist.
    ///
    /// - Parameters:
    ///   - id: The process's ID or key.
    ///   - edit: Changes what was read, before the state is built from it.
    package func process(
        _ id: String,
        editing edit: (inout ProcessSummary, inout [ProcessDetails.Change]) -> Void = { _, _ in }
    ) async throws -> ProcessDetails? {
        try await prepare(createsTables: false)
        let id = ProcessID.of(task: id)
        // The row and the events come from the same snapshot of the database.
        let results = try await readers.pipeline([
            "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY",
            PostgresStatement("SELECT \(ProcessSummary.columns) FROM chard.processes WHERE id = $1::uuid", [.text(id)]),
            PostgresStatement(
                """
                SELECT number, (extract(epoch FROM time) * 1000)::bigint, events::text FROM chard.process_events
                WHERE process = $1::uuid ORDER BY number
                """,
                [.text(id)]
            ),
            "COMMIT",
        ])
        guard var summary = try results[1].first.map(ProcessSummary.init),
            let version = SemanticVersion(summary.version),
            let (definition, _) = try await definition(summary.name, version)
        else { return nil }
        var changes = try results[2].map(Self.change)

        try await restoreArtifacts(&changes)
        edit(&summary, &changes)

        var state = ProcessState()
        for change in changes {
            for event in change.events { state.apply(event, at: Int(change.time.microsecondsSince1970 / 1000)) }
        }
        return ProcessDetails(summary: summary, definition: definition, state: state, changes: changes)
    }

    /// Decodes a row of `chard.process_events`.
    private static func change(_ row: PostgresRow) throws -> ProcessDetails.Change {
        let time = try row.int(1)
        return ProcessDetails.Change(
            number: try row.int(0),
            time: Timestamp(microsecondsSince1970: Int64(time) * 1000),
            events: try StoredProcess.events(try row.bytes(2))
        )
    }

    private func readArtifacts(_ ids: Set<String>) async throws -> [String: CeleryValue] {
        guard !ids.isEmpty else { return [:] }
        return try await artifacts.read(ids) { try await readers.query($0.sql, $0.parameters) }
    }

    /// Replaces references to artifacts with their values.
    private func restoreArtifacts(_ changes: inout [ProcessDetails.Change]) async throws {
        let ids = Set(changes.flatMap(\.events).compactMap(\.artifact))
        guard !ids.isEmpty else { return }
        let values = try await readArtifacts(ids)
        for change in changes.indices {
            for index in changes[change].events.indices {
                guard let id = changes[change].events[index].artifact else { continue }
                changes[change].events[index].value = values[id]
                changes[change].events[index].artifact = nil
            }
        }
    }

    /// The pending approvals, oldest first.
    ///
    /// - Parameters:
    ///   - roles: Selects the approvals that one of these roles may decide. With nil, all are selected.
    ///   - limit: The maximum number of approvals.
    package func approvals(for roles: Set<String>? = nil, limit: Int = 100) async throws -> [WaitingApproval] {
        try await prepare(createsTables: false)
        let rows = try await readers.query(
            """
            SELECT \(ProcessSummary.columns), a.step, a.role, (extract(epoch FROM a.since) * 1000000)::bigint,
              (extract(epoch FROM a.until) * 1000000)::bigint
            FROM chard.process_approvals a JOIN chard.processes ON id = a.process
            WHERE $1::text[] IS NULL OR a.role IS NULL OR a.role = ANY ($1::text[]) ORDER BY a.since, id LIMIT $2
            """,
            [roles.map(ArrayText.of) ?? .null, .int(limit)]
        )
        return try rows.map { row in
            let columnCount = ProcessSummary.columnCount
            return WaitingApproval(
                process: try ProcessSummary(row),
                step: try row.text(.number(columnCount)),
                role: try row.nullableText(.number(columnCount + 1)),
                since: try row.time(columnCount + 2),
                until: try row.nullableTime(columnCount + 3)
            )
        }
    }

    /// The number of processes in each status other than completed.
    package func counts() async throws -> [ProcessState.Status: Int] {
        let rows = try await readers.query(
            "SELECT status, count(*) FROM chard.processes WHERE status <> 'completed' GROUP BY 1"
        )
        return try rows.reduce(into: [:]) { counts, row in
            if let status = ProcessState.Status(rawValue: try row.text(0)) { counts[status] = try row.int(1) }
        }
    }
}
