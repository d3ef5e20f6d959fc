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

    /// The parent's ID as its user knows it.
    package func parentID(of process: ProcessSummary) async throws -> String? {
        guard let parent = process.parent else { return nil }
        return try await summary(of: parent)?.displayID ?? parent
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
