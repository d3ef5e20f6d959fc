import ChardRedis

/// Counts starts for all workers together: the ledger of a task is a key of Redis, `chard-rate-<task>` with the global
/// prefix, and the clock is Redis's. Times are nanoseconds.
struct ClusterRate: Sendable {
    let results: RedisResults

    /// The most by which a waiting task makes up for a late start. All workers may do so at once.
    private static let longestDelay: Int64 = 50_000_000

    private static let library = LuaLibrary(includes: ["rate_ledger": PackageResources.rate_ledger_lua])
    private static let takeScript = library.script(PackageResources.rate_take_lua)
    private static let refundScript = library.script(PackageResources.rate_refund_lua)

    /// Takes a token, or returns the time until there is one.
    func take(_ task: String, interval: Int64, waited: Int64) async throws -> Int64? {
        let lateness = String(min(max(0, waited), Self.longestDelay) / 1000)
        let wait = try await call(Self.takeScript, task, arguments: [Self.microseconds(interval), lateness])
        return wait > 0 ? wait * 1000 : nil
    }

    func refund(_ task: String, interval: Int64) async throws {
        _ = try await call(Self.refundScript, task, arguments: [Self.microseconds(interval)])
    }

    private func call(_ script: RedisScript, _ task: String, arguments: [any RedisArgument]) async throws -> Int64 {
        let reply = try await results.client.evaluate(
            script,
            keys: [results.commands.globalPrefix + "chard-rate-\(task)"],
            arguments: arguments,
            timeout: .seconds(2)
        )
        return Int64(reply.integer ?? 0)
    }

    private static func microseconds(_ interval: Int64) -> String { String(Double(interval) / 1000) }
}
