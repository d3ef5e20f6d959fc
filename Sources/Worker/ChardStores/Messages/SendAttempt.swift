import CeleryProtocol
import ChardClient
import ChardIO
import ChardRedis

/// Numbers the messages of a task whose producer may have to publish it again, because it crashed before the broker's
/// confirm. The first attempt to reach a worker claims the task, and the others are discarded.
package struct SendAttempt: Sendable, Hashable {
    /// The result of claiming the task for an attempt.
    package enum Standing: Sendable { case first, duplicate, cancelled }

    /// Retries drop it, as they do every `x-chard-` header.
    package static let header = "x-chard-attempt"
    private static let cancelled = "cancelled"

    package let number: Int
    /// How long the claim is kept, in seconds.
    private let seconds: Int

    package init(number: Int, lifetime: Duration) {
        self.number = number
        seconds = max(1, Int(lifetime.components.seconds))
    }

    package init?(_ message: TaskMessage) {
        let parts = message.header(Self.header)?.stringValue?.split(separator: "/").map { Int($0) } ?? []
        guard parts.count == 2, let number = parts[0], let seconds = parts[1], 1...1_000_000_000 ~= seconds else {
            return nil
        }
        self.number = number
        self.seconds = seconds
    }

    /// The value of the header.
    package var text: String { "\(number)/\(seconds)" }

    /// A random UUID of version 8. The version lets workers skip these checks for all other messages.
    package static func makeTaskID() -> String {
        var bytes = Array(TaskID.make().utf8)
        bytes[14] = UInt8(ascii: "8")
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Whether the ID is from `makeTaskID()`, so that its messages must be checked.
    @inline(__always)
    package static func guards(_ id: String) -> Bool {
        let bytes = id.utf8.span
        return bytes.count == 36 && bytes[14] == UInt8(ascii: "8")
    }

    /// A redelivery of the attempt that holds the claim is `first` again.
    package func claim(_ id: String, in results: RedisResults) async throws -> Standing {
        let holder = try await results.client.evaluate(
            Self.claimScript,
            keys: [Self.key(id, results)],
            arguments: [number, seconds]
        ).text
        switch holder {
        case String(number): return .first
        case Self.cancelled: return .cancelled
        default: return .duplicate
        }
    }

    /// For a message without the header, such as a retry.
    package static func isCancelled(_ id: String, in results: RedisResults) async throws -> Bool {
        try await results.client.send(RedisCommand("GET", key: key(id, results))).text == cancelled
    }

    /// Revokes every attempt, for longer than workers remember revoked IDs.
    package static func cancelAll(of id: String, for lifetime: Duration, in results: RedisResults) async throws {
        let seconds = max(1, Int(lifetime.components.seconds))
        _ = try await results.client.send(RedisCommand("SET", key: key(id, results), cancelled, "EX", seconds))
    }

    /// Makes workers discard the attempts up to `number`, so that the task can be sent to another environment.
    ///
    /// - Returns: False if a worker has already claimed the task, or it is cancelled.
    package func withdraw(_ id: String, in results: RedisResults) async throws -> Bool {
        let keys = [Self.key(id, results)]
        return try await results.client.evaluate(Self.withdrawScript, keys: keys, arguments: [number, seconds]).integer
            == 1
    }

    private static func key(_ id: String, _ results: RedisResults) -> String {
        results.commands.globalPrefix + "chard-attempt-" + id
    }

    private static let claimScript = LuaLibrary.stores.script(PackageResources.attempt_claim_lua)
    private static let withdrawScript = LuaLibrary.stores.script(PackageResources.attempt_withdraw_lua)
}
