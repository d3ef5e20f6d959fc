import CeleryProtocol
import ChardDurableProcesses
import ChardIO
import ChardPostgres

extension ProcessEngine {
    /// The top-level processes that have ended since a time, newest first.
    ///
    /// - Parameters:
    ///   - status: The final status to select.
    ///   - time: The earliest end.
    ///   - names: Patterns for the names of the processes, in which `*` matches any text. Without any, all names match.
    ///   - projects: The projects to select. Without any, all projects match.
    ///   - limit: The maximum number of processes.
    package func ended(
        as status: ProcessState.Status,
        since time: Timestamp,
        names: [String] = [],
        projects: Set<String> = [],
        limit: Int
    ) async throws -> [ProcessSummary] {
        try await prepare(createsTables: false)
        let patterns = names.map(Escape.likePattern)
        let rows = try await readers.query(
            """
            SELECT \(ProcessSummary.columns) FROM chard.processes
            WHERE ended >= to_timestamp($1::bigint / 1000000.0) AND status = $2 AND parent IS NULL
              AND ($3::text[] IS NULL OR name LIKE ANY ($3::text[])) AND ($4::text[] IS NULL OR project = ANY ($4::text[]))
            ORDER BY ended DESC LIMIT $5
            """,
            [
                .int(time.microsecondsSince1970),
                .text(status.rawValue),
                patterns.isEmpty ? .null : ArrayText.of(patterns),
                projects.isEmpty ? .null : ArrayText.of(projects),
                .int(limit),
            ]
        )
        return try rows.map(ProcessSummary.init)
    }
}
