import ChardIO
import ChardPostgres
import Foundation

/// One of the SQL files in `shards.migrations`, with which an app creates its own tables.
package struct AppMigration: Sendable {
    /// What a server records of a file.
    package struct Record: Sendable, Equatable {
        package let name: String
        let checksum: String
    }

    private static let byteOrderMark: [UInt8] = [0xEF, 0xBB, 0xBF]
    /// The number of digits to which the numbers in file names are padded for sorting.
    private static let sortedNumberWidth = 30

    let record: Record
    let sql: String

    /// Reads the SQL files of a folder, ordered by name. Numbers are compared by value, so `2_b.sql` precedes
    /// `10_a.sql`.
    ///
    /// - Throws: `TenantError.conflict` if the folder or a file cannot be used.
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

    /// Returns a server's records, in the order in which the files were applied. There are none if its schema predates
    /// app migrations.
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

        let bytes = data.starts(with: Self.byteOrderMark) ? data.dropFirst(Self.byteOrderMark.count) : data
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

    /// Pads the numbers in a name with zeros. The name itself follows, to order names that differ only in such zeros.
    private static func sortKey(_ name: String) -> [UInt8] {
        let padded = name.replacing(/[0-9]+/) { number in
            String(repeating: "0", count: max(0, sortedNumberWidth - number.output.count)) + number.output
        }
        return Array("\(padded)\0\(name)".utf8)
    }
}
