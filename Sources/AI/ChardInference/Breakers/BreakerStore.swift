import ChardRedis
import Foundation

/// Where the workers keep one breaker together: a hash in Redis with its state and a mark of who wrote it last.
struct BreakerStore: Sendable {
    /// The state as it was read, and by which mark it is known.
    struct Stored: Sendable {
        var breaker = CircuitBreaker()
        /// Empty: there is none yet.
        var mark = ""
        /// Redis's clock when it was read, in milliseconds since 1970.
        var now: Int64
    }

    let redis: RedisClient
    let key: String
    /// Told the key whenever the phase changes.
    let channel: String
    /// An unused state is forgotten after this time.
    let lifetime: Duration

    private static let readScript = LuaLibrary.standard.script(PackageResources.breaker_read_lua)
    private static let writeScript = LuaLibrary.standard.script(PackageResources.breaker_write_lua)

    func read() async throws -> Stored {
        try await run(Self.readScript, []).stored
    }

    /// Writes a state over the one that was read, unless another worker was faster.
    ///
    /// - Returns: Whether it was written, and what is there now.
    func write(
        _ breaker: CircuitBreaker,
        over stored: Stored,
        announce: Bool
    ) async throws -> (written: Bool, stored: Stored) {
        let state = Array(try JSONEncoder().encode(breaker))
        let mark = String(UInt64.random(in: 1 ... .max), radix: 36)
        return try await run(Self.writeScript, [
            stored.mark, mark, state, Int(lifetime.milliseconds), announce ? channel : "",
        ])
    }

    private func run(_ script: RedisScript, _ arguments: [any RedisArgument]) async throws -> (written: Bool, stored: Stored) {
        let reply = try await redis.evaluate(
            script,
            keys: [key],
            arguments: arguments,
            timeout: .seconds(1)
        )
        guard let parts = reply.array, parts.count == 4, let now = parts[3].integer else {
            throw RedisError.protocolError(endpoint: "\(redis.url)", reason: "not a valid circuit breaker state")
        }
        var stored = Stored(mark: parts[1].text ?? "", now: Int64(now))
        if let bytes = parts[2].bytes, !bytes.isEmpty {
            // A state that another version wrote otherwise counts as none.
            stored.breaker = (try? JSONDecoder().decode(CircuitBreaker.self, from: Data(bytes))) ?? CircuitBreaker()
        }
        return (parts[0].integer == 1, stored)
    }
}
