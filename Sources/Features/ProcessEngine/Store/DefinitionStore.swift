import CeleryProtocol
import ChardDurableProcesses
import ChardPostgres
import Synchronization

/// A cache of published definitions, which are immutable.
final class DefinitionStore: Sendable {
    struct Key: Hashable, Sendable {
        let name: String
        let version: SemanticVersion
    }

    private let cache = Mutex<[Key: ProcessDefinition]>([:])

    subscript(name: String, version: SemanticVersion) -> ProcessDefinition? {
        cache.withLock { $0[Key(name: name, version: version)] }
    }

    /// Loads the definitions that are not cached.
    func load(_ keys: Set<Key>, _ connection: PostgresConnection) async throws {
        let missing = cache.withLock { cache in keys.filter { cache[$0] == nil } }
        guard !missing.isEmpty else { return }
        let rows = try await connection.query(
            """
            SELECT d.name, d.version, d.source, d.language FROM chard.process_definitions d
            JOIN unnest($1::text[], $2::text[]) AS r (name, version) ON d.name = r.name AND d.version = r.version
            """,
            [ArrayText.of(missing.map(\.name)), ArrayText.of(missing.map(\.version.description))]
        )
        for row in rows {
            let definition = try Self.read(
                try row.text(2),
                language: try row.int(3),
                title: "\(try row.text(0)) \(try row.text(1))"
            )
            cache.withLock { $0[Key(name: definition.name, version: definition.version)] = definition }
        }
    }

    /// Reads a published text by the rules that applied when it was published.
    static func read(_ source: String, language: Int, title: String) throws -> ProcessDefinition {
        guard let language = ProcessDefinition.Language(rawValue: language) else {
            throw ProcessRefusal.laterVersion("the definition \(title)")
        }
        return try DefinitionFile.read(source, file: title, language: language)
    }

    /// A statement that selects the names and versions of these processes that are not retired.
    static func startable(_ names: Set<String>) -> PostgresStatement {
        PostgresStatement(
            """
            SELECT name, version FROM chard.process_definitions
            WHERE name = ANY (\(BatchPlan.keys("text"))) AND retired IS NULL
            """,
            [ArrayText.of(names)]
        )
    }
}
