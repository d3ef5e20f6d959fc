import CeleryProtocol
import ChardDurableProcesses
import ChardPostgres

/// A version of a process that was published.
package struct PublishedDefinition: Sendable {
    package var name: String
    package var version: SemanticVersion
    package var publisher: String
    package var published: Timestamp
    /// Since when no more of them start.
    package var retired: Timestamp?
    /// Processes of it that are not over.
    package var open: Int
}

extension ProcessEngine {
    /// Makes a definition known; all workers have it at once.
    ///
    /// - Parameters:
    ///   - yaml: Its text.
    ///   - file: What the text is called in complaints.
    ///   - publisher: Who does it.
    /// - Returns: What it is, and whether it is new: a version that is there already stays as it is.
    /// - Throws: `DefinitionProblems`; `ProcessRefusal` when that version says something else.
    package func publish(
        _ yaml: String,
        file: String,
        by publisher: String
    ) async throws -> (ProcessDefinition, isNew: Bool) {
        let definition = try DefinitionFile.read(yaml, file: file)
        try await prepare()
        let rows = try await pool.query(
            """
            INSERT INTO chard.process_definitions (name, version, source, publisher) VALUES ($1, $2, $3, $4)
            ON CONFLICT DO NOTHING RETURNING 1
            """,
            [.text(definition.name), .text(definition.version.description), .text(yaml), .text(publisher)]
        )
        if !rows.isEmpty { return (definition, true) }
        guard let known = try await self.definition(definition.name, definition.version), known.0 == definition else {
            throw ProcessRefusal(
                "\(definition.title) is published already and says something else; give \(file) a new version"
            )
        }
        return (definition, false)
    }

    /// One definition with its text; nil when there is none.
    package func definition(
        _ name: String,
        _ version: SemanticVersion
    ) async throws -> (ProcessDefinition, yaml: String)? {
        let rows = try await pool.query(
            "SELECT source FROM chard.process_definitions WHERE name = $1 AND version = $2",
            [.text(name), .text(version.description)]
        )
        guard let row = rows.first else { return nil }
        let yaml = try row.text(0)
        return (try DefinitionFile.read(yaml, file: "\(name) \(version)"), yaml)
    }

    /// All that were published, by name, the latest version first.
    ///
    /// - Parameter name: nil: of all processes.
    package func definitions(_ name: String? = nil) async throws -> [PublishedDefinition] {
        let rows = try await readers.query(
            """
            SELECT d.name, d.version, d.publisher, (extract(epoch FROM d.published) * 1000000)::bigint,
              (extract(epoch FROM d.retired) * 1000000)::bigint, coalesce(o.count, 0)
            FROM chard.process_definitions d LEFT JOIN (
              SELECT name, version, count(*) AS count FROM chard.processes
              WHERE status <> 'completed' AND status IN ('queued', 'running', 'undoing', 'stuck') GROUP BY 1, 2
            ) o ON o.name = d.name AND o.version = d.version WHERE $1::text IS NULL OR d.name = $1
            """,
            [name.map(PostgresValue.text) ?? .null]
        )
        let all = try rows.compactMap { row -> PublishedDefinition? in
            guard let version = SemanticVersion(try row.text(1)) else { return nil }
            return PublishedDefinition(
                name: try row.text(0),
                version: version,
                publisher: try row.text(2),
                published: try row.time(3),
                retired: try row.nullableTime(4),
                open: try row.int(5)
            )
        }
        return all.sorted { ($0.name, $1.version) < ($1.name, $0.version) }
    }

    /// From now on none of that version starts; those that run go on. Or lets them start again.
    package func retire(_ name: String, _ version: SemanticVersion, isRetired: Bool = true) async throws {
        let rows = try await pool.query(
            """
            UPDATE chard.process_definitions SET retired = CASE WHEN $3::boolean THEN coalesce(retired, now()) END
            WHERE name = $1 AND version = $2 RETURNING 1
            """,
            [.text(name), .text(version.description), .bool(isRetired)]
        )
        if rows.isEmpty { throw ProcessRefusal("there is no version \(version) of \(name)") }
    }
}
