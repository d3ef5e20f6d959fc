import CeleryProtocol
import ChardDurableProcesses
import ChardPostgres

/// A published version of a process.
package struct PublishedDefinition: Sendable {
    package var name: String
    package var version: SemanticVersion
    package var publisher: String
    package var published: Timestamp
    /// When the version was retired, or nil if it may be started.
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
            // All engines insert in the same order, so that concurrent transactions cannot deadlock.
            let order = candidates.indices.sorted { candidates[$0].definition.title < candidates[$1].definition.title }
            for index in order {
                results[index] = try await candidates[index].publish(by: publisher, on: connection)
            }
            // An earlier attempt may have committed without waiting for the replicas.
            if !results.contains(where: \.isNew) { _ = try await connection.pipeline([.waitForReplicas]) }
            return results
        }
    }

    /// One definition with its text, or nil if it is not published.
    package func definition(
        _ name: String,
        _ version: SemanticVersion
    ) async throws -> (ProcessDefinition, yaml: String)? {
        try await prepare(createsTables: false)
        guard let row = try await readers.query(Candidate.select, [.text(name), .text(version.description)]).first
        else { return nil }
        let yaml = try row.text(0)
        return (try DefinitionStore.read(yaml, language: try row.int(1), title: "\(name) \(version)"), yaml)
    }

    /// Moves an unfinished process to another published version of its definition.
    ///
    /// - Returns: Its status afterwards.
    @discardableResult
    package func migrate(
        _ id: String,
        to version: SemanticVersion,
        by user: String
    ) async throws -> ProcessState.Status {
        guard let name = try await summary(of: id)?.name else { throw ProcessMissing(id: id) }
        guard let (definition, _) = try await definition(name, version) else {
            throw ProcessRefusal("there is no version \(version) of \(name); publish it first")
        }
        return try await perform(.migrate(definition, by: user), on: id)
    }

    /// The published definitions by name, the latest version first.
    ///
    /// - Parameter name: The name of a process, or nil for all.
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
        return all.sorted { $0.name == $1.name ? $0.version > $1.version : $0.name < $1.name }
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
    /// Why the current language rejects a text that language 1 accepts. Such a text is valid only if it is already
    /// published.
    private var problems: (any Error)?

    init(_ yaml: String, file: String) throws {
        self.yaml = yaml
        self.file = file
        do {
            definition = try DefinitionFile.read(yaml, file: file)
        } catch {
            guard let legacy = try? DefinitionFile.read(yaml, file: file, language: .first) else { throw error }
            definition = legacy
            problems = error
        }
    }

    /// Inserts the definition, or returns the published one if it has the same content.
    func publish(
        by publisher: String,
        on connection: PostgresConnection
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
            let published = try DefinitionStore.read(source, language: language, title: definition.title)
            if source == yaml || isEquivalent(to: published, language: language) { return (published, false) }
        }

        if let problems { throw problems }
        throw ProcessRefusal(
            "\(definition.title) is already published with different content; give \(file) a new version"
        )
    }

    /// Whether the text means the same as a published definition, when it is read in that definition's language.
    private func isEquivalent(to published: ProcessDefinition, language: Int) -> Bool {
        func matches(_ text: String) -> Bool {
            (try? DefinitionStore.read(text, language: language, title: file)) == published
        }
        if matches(yaml) { return true }

        // Earlier releases of the Python builder wrote the same f-string without a filter.
        let withoutFilters = yaml.replacing(" | str }}", with: " }}").replacing(" | repr }}", with: " }}")
        return withoutFilters != yaml && matches(withoutFilters)
    }
}
