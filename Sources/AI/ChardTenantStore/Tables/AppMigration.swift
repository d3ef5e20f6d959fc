import ChardIO
import ChardPostgres
import Foundation

/// One of the app's SQL files.
package struct AppMigration: Sendable {
    /// What a server records of a file.
    package struct Record: Sendable, Equatable {
        package let name: String
        let checksum: String
    }

    let record: Record
    let sql: String

    /// The SQL files of a folder, ordered by name. Numbers are compared by value, so `2_b.sql` precedes `10_a.sql`.
    ///
    /// - Throws: `TenantError.conflict`.
    package static func all(in folder: String) throws -> [AppMigration] {
        guard let names = try? FileManager.default.contentsOfDirectory(atPath: folder) else {
            throw TenantError.conflict(
                "cannot read the migrations in \(folder); set shards.migrations to a readable folder of SQL files"
            )
        }
        return try names.filter(isMigration)
            .sorted { sortKey($0).lexicographicallyPrecedes(sortKey($1)) }
            .map { try AppMigration(name: $0, in: folder) }
    }

    /// In the order in which they were applied. Empty on a server whose schema does not have them yet.
    static func applied(on connection: PostgresConnection) async throws -> [Record] {
        guard try await connection.query("SELECT to_regclass('chard.app_migrations') IS NOT NULL")[0].bool(0) else {
            return []
        }
        return try await connection.query("SELECT name, checksum FROM chard.app_migrations ORDER BY number").map {
            Record(name: try $0.text("name"), checksum: try $0.text("checksum"))
        }
    }

    private init(name: String, in folder: String) throws {
        let path = "\(folder)/\(name)"
        let data: Data
        do {
            data = try FileHandle(forReadingFrom: URL(fileURLWithPath: path)).readToEnd() ?? Data()
        } catch {
            throw TenantError.conflict("cannot read the migration \(path); check that it is a readable file")
        }
        let bytes = data.starts(with: [0xEF, 0xBB, 0xBF]) ? data.dropFirst(3) : data
        guard let text = String(validating: bytes, as: UTF8.self), !bytes.contains(0) else {
            throw TenantError.conflict("the migration \(path) is not UTF-8 text; save it as UTF-8")
        }
        if let marker = text.firstMatch(of: /(?im)^--\s*(?:\+goose +down|\+migrate +down|migrate:down)/) {
            throw TenantError.conflict(
                "the migration \(path) would undo itself, because the whole file runs; delete everything from the line "
                    + "\"\(marker.output)\" on"
            )
        }
        // Git may change line endings in a checkout, which is not an edit.
        sql = text.replacingOccurrences(of: "\r\n", with: "\n")
        record = Record(name: name, checksum: Digest.hex(Digest.sha256(Array(sql.utf8))))
    }

    /// Other migration tools keep the statements that undo a file beside it, in `NAME.down.sql`.
    private static func isMigration(_ name: String) -> Bool {
        let name = name.lowercased()
        return name.hasSuffix(".sql") && !name.hasSuffix(".down.sql") && !name.hasPrefix(".")
    }

    private static func sortKey(_ name: String) -> [UInt8] {
        let padded = name.replacing(/[0-9]+/) {
            String(repeating: "0", count: max(0, 30 - $0.output.count)) + $0.output
        }
        return Array("\(padded)\0\(name)".utf8)
    }
}
