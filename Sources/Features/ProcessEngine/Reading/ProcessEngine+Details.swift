import CeleryProtocol
import ChardDurableProcesses
import ChardPostgres

/// Queries that read the events of processes. They change nothing and block no process.
extension ProcessEngine {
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
        let summaryRows = results[1]
        let eventRows = results[2]
        guard var summary = try summaryRows.first.map(ProcessSummary.init),
            let version = SemanticVersion(summary.version),
            let (definition, _) = try await definition(summary.name, version)
        else { return nil }
        var changes = try eventRows.map(Self.change)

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

}
