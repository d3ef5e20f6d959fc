import Foundation

/// A temporary folder of SQL files.
final class MigrationFolder: Sendable {
    let path = NSTemporaryDirectory() + "chard-migrations-\(UUID().uuidString)"

    init(_ sql: String) throws {
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        try sql.write(toFile: "\(path)/1.sql", atomically: true, encoding: .utf8)
    }

    deinit { try? FileManager.default.removeItem(atPath: path) }
}
