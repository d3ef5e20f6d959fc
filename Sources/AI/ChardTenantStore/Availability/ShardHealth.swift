import ChardPostgres
import Logging
import Synchronization

/// Whether a PostgreSQL server is down. All queues of a worker share it.
package final class ShardHealth: Sendable {
    package let server: ServerHealth
    private let name: String
    private let probe: Probe

    /// - Parameter name: As in `shards.servers`.
    package init(_ name: String, url: PostgresURL, report: @escaping @Sendable (ServerOutage) -> Void) {
        let probe = Probe(url)
        self.name = name
        self.probe = probe
        server = ServerHealth(
            name: Self.serverName(name),
            probe: { await probe.failure(triesAllPools: $0) },
            error: { TenantError.unavailable(server: name, reason: $0) },
            report: report
        )
    }

    package static func serverName(_ shard: String) -> String { "shard \(shard)" }

    /// Adds a pool that tasks use.
    func add(_ pool: PostgresPool) { probe.taskPools.withLock { $0.append(pool) } }

    func call<Value: Sendable>(_ body: @escaping @Sendable () async throws -> Value) async throws -> Value {
        do {
            return try await server.call(isFailure: isFailure, body)
        } catch let error as PostgresError where error.sqlState == "25006" {
            // The server is read-only, so only this write must wait.
            let cause = TenantError.unavailable(server: name, reason: "it is read-only")
            throw ServerOutage(server: "the primary of \(server.name)", cause: cause)
        }
    }

    package func close() async {
        server.close()
        await probe.close()
    }

    private func isFailure(_ error: any Error) -> Bool {
        if case .away = TenantRefusal(error, server: name) { true } else { false }
    }

    /// Has a connection of its own, because busy tasks may hold all others.
    private final class Probe: Sendable {
        let taskPools = Mutex<[PostgresPool]>([])
        private let url: PostgresURL
        private let opened = Mutex<PostgresPool?>(nil)

        init(_ url: PostgresURL) { self.url = url }

        /// - Parameter triesAllPools: Open connections still work when the server is full or the password has changed.
        func failure(triesAllPools: Bool) async -> String? {
            do {
                _ = try await ownPool.query("SELECT 1")
                return nil
            } catch {
                for pool in taskPools.withLock({ $0 }) where triesAllPools {
                    if (try? await pool.query("SELECT 1", timeout: .seconds(2))) != nil { return nil }
                }
                return error.message
            }
        }

        func close() async { await opened.withLock { $0 }?.close() }

        private var ownPool: PostgresPool {
            opened.withLock { opened in
                if let opened { return opened }
                var options = PostgresPoolOptions(
                    size: 1,
                    acquireTimeout: .seconds(10),
                    connectTimeout: .seconds(10),
                    statementTimeout: .seconds(10),
                    settings: ["application_name": "chard probe"]
                )
                options.idleTimeout = .seconds(5)
                let silent = Logger(label: "probe") { _ in SwiftLogNoOpLogHandler() }
                let pool = PostgresPool(url, options: options, logger: silent)
                opened = pool
                return pool
            }
        }
    }
}
