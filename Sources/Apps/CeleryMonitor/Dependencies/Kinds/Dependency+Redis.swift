import CeleryWorker
import ChardAdmin
import ChardAlerts
import ChardRedis

extension Dependency {
    /// The Redis that stores results, pauses, slots and locks.
    static func resultBackend(_ monitor: Monitor) -> Dependency? {
        guard let client = monitor.celery.resultClient else { return nil }
        let configuration = monitor.celery.configuration
        let writes = !monitor.settings.isReadOnly
        let key = configuration.resultBackend.keyPrefix + "celery-task-meta-check"
        return redis(.redis, "Redis", client, setting: "result_backend.url", key: writes ? key : nil) { timeout in
            writes ? try await RedisPermissions.missing(for: configuration, client: client, timeout: timeout) : []
        }
    }

    /// A Redis server or cluster: whether it responds and accepts writes.
    ///
    /// - Parameters:
    ///   - key: A key that does not exist, to test writing. It is nil for a read-only monitor, whose user may not
    ///     write.
    ///   - missing: Returns further permissions that the user lacks.
    package static func redis(
        _ id: ID,
        _ name: String,
        _ client: RedisClient,
        setting: String,
        key: String?,
        missing: @escaping @Sendable (_ timeout: Duration) async throws -> [String] = { _ in [] }
    ) -> Dependency {
        let timeout = DependencyWatch.callTimeout
        let server = Server(
            address: "\(client.url)",
            subject: name,
            advice: "Check that Redis is running and that \(setting) is correct."
        )
        return Dependency(id, name, server: server) {
            do {
                if key == nil || client.url.isCluster {
                    _ = try await client.askAll(RedisCommand("PING"), timeout: timeout)
                }
                // With XX nothing is stored, but Redis rejects the command whenever it rejects writes.
                if let key {
                    let probe = RedisCommand("SET", key: key, "1", "XX")
                    _ = try await client.send(probe, timeout: timeout, whenFull: .reject)
                }
                let lacking = try await missing(timeout)
                return lacking.isEmpty ? .ok() : denied(name, "Missing: \(lacking.joined(separator: ", ")).")
            } catch let error as RedisError {
                guard let condition = rejection(error, name, setting: setting) else { throw error }
                return condition
            }
        }
    }

    /// The condition of a server that has rejected a command, or nil if the error means that it did not respond.
    static func rejection(_ error: RedisError, _ name: String, setting: String) -> DependencyCondition? {
        let reason = DependencyCondition.reason(error)
        if case .authenticationRefused = error { return denied(name, reason) }
        guard let reply = error.serverError else { return nil }
        if reply.isRefusal { return denied(name, reason) }

        let (summary, problem, fix) =
            switch reply.code {
            case "READONLY": ("read-only", "is a read-only replica", "Set \(setting) to the primary, or promote it.")
            case "OOM": ("out of memory", "is out of memory", "Raise maxmemory, or let results expire sooner.")
            case "MISCONF": ("cannot save", "rejects writes because it cannot save to disk", "Check its disk.")
            case "LOADING": ("loading", "is still loading its data", "Wait until it has finished.")
            default: ("rejects writes", "rejects writes", "See its log.")
            }
        return .failing(summary, "\(name) \(problem).", advice: "\(fix) \(reason)")
    }

    private static func denied(_ name: String, _ reason: String) -> DependencyCondition {
        .failing(
            "access denied",
            "\(name) denies access.",
            advice: "Check the password, and grant the permissions in docs/security/permissions.md. \(reason)"
        )
    }
}
