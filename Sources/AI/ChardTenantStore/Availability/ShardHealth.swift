import ChardAIClients
import ChardPostgres
import Logging
import Synchronization

/// The circuit breaker of one PostgreSQL server. All queues of a worker share it.
package final class ShardHealth: Sendable {
    package let server: ServerHealth
    private let name: String
    private let probe: Probe

    /// - Parameter name: The shard's name in `shards.servers`.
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

    /// The name under which waiting messages and the log refer to a shard.
    package static func serverName(_ shard: String) -> String { "shard \(shard)" }

    /// Adds a pool that tasks use, so that the probe can fall back on its open connections.
    func add(_ pool: PostgresPool) { probe.taskPools.withLock { $0.append(pool) } }

    /// Runs a call that is safe to repeat, or throws a ``ServerOutage`` if the server is down.
    func call<Value: Sendable>(_ body: @escaping @Sendable () async throws -> Value) async throws -> Value {
        do {
            return try await server.call(symptom: symptom, body)
        } catch let error as PostgresError where error.sqlState == SQLState.readOnlyTransaction {
            // The server is read-only, so only this write must wait.
            let cause = TenantError.unavailable(server: name, reason: "it is read-only")
            throw ServerOutage(server: "the primary of \(server.name)", cause: cause)
        }
    }

    package func close() async {
        server.close()
        await probe.close()
    }

    private func symptom(of error: any Error) -> Symptom {
        if case .away = TenantRefusal(error, server: name) { .suspect } else { .harmless }
    }

    /// Checks the server with a trivial query. It has its own connection, because busy tasks may hold all others.
    private final class Probe: Sendable {
        /// The limit for each step of a probe: getting the connection, connecting, and the query.
        private static let timeout = Duration.seconds(10)
        private static let taskPoolTimeout = Duration.seconds(2)
        /// How long the probe's connection stays open after a probe.
        private static let idleTimeout = Duration.seconds(5)

        let taskPools = Mutex<[PostgresPool]>([])
        private let url: PostgresURL
        private let openedPool = Mutex<PostgresPool?>(nil)

        init(_ url: PostgresURL) { self.url = url }

        /// Returns why the server cannot be used, or nil if it responds.
        ///
        /// - Parameter triesAllPools: Whether to try the tasks' pools too. Their open connections still work when the
        ///   server is full or the password has changed.
        func failure(triesAllPools: Bool) async -> String? {
            do {
                _ = try await ownPool.query("SELECT 1")
                return nil
            } catch {
                if triesAllPools, await respondsInTaskPool() { return nil }
                return error.message
            }
        }

        private func respondsInTaskPool() async -> Bool {
            for pool in taskPools.withLock({ $0 }) {
                if (try? await pool.query("SELECT 1", timeout: Self.taskPoolTimeout)) != nil { return true }
            }
            return false
        }

        func close() async { await openedPool.withLock { $0 }?.close() }

        /// The probe's own pool of one connection, which is opened on first use.
        private var ownPool: PostgresPool {
            openedPool.withLock { openedPool in
                if let openedPool { return openedPool }
                var options = PostgresPoolOptions(
                    size: 1,
                    acquireTimeout: Self.timeout,
                    connectTimeout: Self.timeout,
                    statementTimeout: Self.timeout,
                    settings: ["application_name": "chard probe"]
                )
                options.idleTimeout = Self.idleTimeout
                let silent = Logger(label: "probe") { _ in SwiftLogNoOpLogHandler() }
                let pool = PostgresPool(url, options: options, logger: silent)
                openedPool = pool
                return pool
            }
        }
    }
}
