import ChardPostgres
import ChardSharding
import Foundation
import Logging

/// A new database for one test, as the only server of all tenants.
package enum TemporaryShard {
    /// Creates and migrates the database, runs `body` with its rows, and then drops the database.
    ///
    /// - Parameter migrations: The folder of the app's SQL files.
    package nonisolated(nonsending) static func with<Result>(
        server: String,
        migrations: String?,
        logger: Logger,
        _ body: (TenantRows) async throws -> Result
    ) async throws -> Result {
        var url = try PostgresURL(server)
        let admin = PostgresPool(url, options: PostgresPoolOptions(size: 1), logger: logger)
        let name = "chard_test_" + UUID().uuidString.lowercased().filter { $0 != "-" }
        url.database = name
        var layout = try TenantLayout(servers: [.init(name: "test", url: url, tenants: [.all])])
        layout.migrations = migrations

        _ = try await admin.query("CREATE DATABASE \(name)")
        let rows = TenantRows(layout, pool: "test", logger: logger)
        let outcome: Swift.Result<Result, any Error>
        do {
            _ = try await ShardSetup(layout, logger: logger).run()
            outcome = .success(try await body(rows))
        } catch {
            outcome = .failure(error)
        }

        // The cleanup has its own task, so that it also runs for a cancelled test.
        try await Task {
            await rows.close()
            _ = try await admin.query("DROP DATABASE \(name) WITH (FORCE)")
            await admin.close()
        }.value
        return try outcome.get()
    }
}
