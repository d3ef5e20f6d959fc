import ChardPostgres
import Logging
import Synchronization

/// Whether a PostgreSQL server is down. All queues of a worker share it.
package final class ShardHealth: Sendable {
    package let server: ServerHealth
    private let probe: Probe

    /// - Parameter name: As in `shards.servers`.
    package init(_ name: String, url: PostgresURL, report: @escaping @Sendable (ServerOutage) -> Void) {
        let probe = Probe(url)
        self.probe = probe
        server = ServerHealth(
            name: Self.serverName(name),
            probe: { await probe.answer() },
            error: { TenantError.unavailable(server: name, reason: $0) },
            report: report
        )
    }

    package static func serverName(_ shard: String) -> String { "shard \(shard)" }

    func call<Value: Sendable>(_ body: @escaping @Sendable () async throws -> Value) async throws -> Value {
        try await server.call(isFailure: isFailure, body)
    }

    package func close() async {
        server.close()
        await probe.close()
    }

    private func isFailure(_ error: any Error) -> Bool {
        if (error as? PostgresError)?.sqlState == "25006" { probe.needsWrites.store(true, ordering: .relaxed) }
        guard case .away = TenantRefusal(error, server: server.name) else { return false }
        return true
    }

    /// Has a connection of its own, because busy tasks may hold all others.
    private final class Probe: Sendable {
        /// Set when a write has met a standby. A worker that only reads may use one.
        let needsWrites = Atomic<Bool>(false)
        private let url: PostgresURL
        private let opened = Mutex<PostgresPool?>(nil)

        init(_ url: PostgresURL) { self.url = url }

        func answer() async -> ServerHealth.Answer {
            let sql = "SELECT current_setting('transaction_read_only')::bool AS read_only"
            do {
                let isReadOnly = try await pool.query(sql).first?.bool("read_only") == true
                return isReadOnly && needsWrites.load(ordering: .relaxed) ? .rejects("it is read-only") : .ready
            } catch {
                // libpq gives no SQLSTATE for a rejected login, only the server's text.
                let isRejection = error.sqlState != nil || error.message.contains("FATAL")
                return isRejection ? .rejects(error.message) : .unreachable(error.message)
            }
        }

        func close() async { await opened.withLock { $0 }?.close() }

        private var pool: PostgresPool {
            opened.withLock { opened in
                if let opened { return opened }
                var options = PostgresPoolOptions(
                    size: 1,
                    acquireTimeout: .seconds(10),
                    connectTimeout: .seconds(10),
                    statementTimeout: .seconds(10),
                    settings: ["application_name": "chard probe"]
                )
                (options.idleTimeout, options.preparesStatements) = (.seconds(5), false)
                let pool = PostgresPool(
                    url,
                    options: options,
                    logger: Logger(label: "probe") { _ in SwiftLogNoOpLogHandler() }
                )
                opened = pool
                return pool
            }
        }
    }
}
