import CeleryProtocol
import ChardDurableProcesses
import ChardPostgres

/// A published version of a process.
package struct PublishedDefinition: Sendable {
    package var name: String
    package var version: SemanticVersion
    package var publisher: String
    package var published: Timestamp
    /// When it was retired.
    package var retired: Timestamp?
    /// The number of its unfinished processes.
    package var open: Int
}

extension ProcessEngine {
    /// Publishes one definition.
    package func publish(
        _ yaml: String,
        file: String,
        by publisher: String
    ) async throws -> (ProcessDefinition, isNew: Bool) {
        try await publish([(yaml, file)], by: publisher)[0]
    }

    /// Publishes all of the definitions or none. Every worker can use them at once.
    ///
    /// - Returns: Each definition, and whether it is new. Publishing the same definition again changes nothing.
    /// - Throws: `DefinitionProblems`, or `ProcessRefusal` if a version is published with different content.
    package func publish(
        _ files: [(yaml: String, file: String)],
        by publisher: String
    ) async throws -> [(ProcessDefinition, isNew: Bool)] {
        let candidates = try files.map { try Candidate($0.yaml, file: $0.file) }
        try await prepare()
        return try await pool.transaction { connection in
            var results = candidates.map { ($0.definition, isNew: false) }
            // In one order, so that concurrent transactions cannot deadlock.
            for place in candidates.indices.sorted(by: { results[$0].0.title < results[$1].0.title }) {
                results[place] = try await candidates[place].publish(by: publisher, connection)
            }
            if !results.contains(where: \.isNew) { _ = try await connection.pipeline([.waitForReplicas]) }
            return results
        }
    }

    /// One definition with its text, or nil if it is not published.
    package func definition(
        _ name: String,
        _ version: SemanticVersion
    ) async throws -> (ProcessDefinition, yaml: String)? {
        try await prepare(makes: false)
        guard let row = try await readers.query(Candidate.select, [.text(name), .text(version.description)]).first
        else { return nil }
        let yaml = try row.text(0)
        return (try DefinitionStore.read(yaml, language: try row.int(1), title: "\(name) \(version)"), yaml)
    }

    /// Moves an unfinished process to another published version of its definition.
    ///
    /// - Returns: Its status afterwards.
    @discardableResult
    package func migrate(_ id: String, to version: SemanticVersion, by user: String) async throws -> ProcessState.Status
    {
        guard let name = try await summary(of: id)?.name else { throw ProcessMissing(id: id) }
        guard let (definition, _) = try await definition(name, version) else {
            throw ProcessRefusal("there is no version \(version) of \(name); publish it first")
        }
        return try await perform(.migrate(definition, by: user), on: id)
    }

    /// The published definitions by name, the latest version first.
    ///
    /// - Parameter name: nil for all names.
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

    /// Prevents new starts of a version, or allows them again. Running processes continue.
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

/// A definition that is about to be published.
private struct Candidate {
    static let select = "SELECT source, language FROM chard.process_definitions WHERE name = $1 AND version = $2"

    let yaml: String
    let file: String
    let definition: ProcessDefinition
    /// Set if only the first language accepts the text. It is then valid only if it is already published.
    private var problems: (any Error)?

    init(_ yaml: String, file: String) throws {
        self.yaml = yaml
        self.file = file
        do {
            definition = try DefinitionFile.read(yaml, file: file)
        } catch {
            guard let earlier = try? DefinitionFile.read(yaml, file: file, language: .first) else { throw error }
            definition = earlier
            problems = error
        }
    }

    func publish(
        by publisher: String,
        _ connection: PostgresConnection
    ) async throws -> (ProcessDefinition, isNew: Bool) {
        let key: [PostgresValue] = [.text(definition.name), .text(definition.version.description)]
        if problems == nil {
            let rows = try await connection.query(
                """
                INSERT INTO chard.process_definitions (name, version, source, publisher, language)
                VALUES ($1, $2, $3, $4, $5) ON CONFLICT DO NOTHING RETURNING 1
                """,
                key + [.text(yaml), .text(publisher), .int(definition.language.rawValue)]
            )
            if !rows.isEmpty { return (definition, true) }
        }
        if let row = try await connection.query(Self.select, key).first {
            let source = try row.text(0)
            let language = try row.int(1)
            let known = try DefinitionStore.read(source, language: language, title: definition.title)
            // Earlier releases of the Python builder wrote the same f-string without a filter.
            let earlier = yaml.replacing(" | str }}", with: " }}").replacing(" | repr }}", with: " }}")
            let isKnown = { (text: String) in
                (try? DefinitionStore.read(text, language: language, title: file)) == known
            }
            if source == yaml || isKnown(yaml) || earlier != yaml && isKnown(earlier) { return (known, false) }
        }
        throw problems
            ?? ProcessRefusal(
                "\(definition.title) is already published with different content; give \(file) a new version"
            )
    }
}
