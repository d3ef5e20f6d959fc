import CeleryProtocol
import ChardBroker
import ChardRedis

/// The messages of failed tasks, which an operator's retry sends again. They expire with the tasks' results.
///
/// Each message is a ``StoredMessage`` under `KEY:ID`. The sorted set `KEY.order` has the IDs by the time of their
/// failure, the hash `KEY.entries` has the size and the tenant of each, and `KEY.total` is the sum of the sizes.
package struct FailedMessages: Sendable {
    /// A larger message is not kept.
    package static let maxMessageSize = 1 << 20
    /// What Redis needs for a message besides its bytes, approximately.
    private static let overhead = 400

    private static let keepScript = LuaLibrary.client.script(PackageResources.failed_keep_lua)
    private static let removeScript = LuaLibrary.client.script(PackageResources.failed_remove_lua)

    /// The oldest messages are removed above this size, so that a storm of failures cannot fill Redis.
    package var maxTotalSize = 16 << 20
    private let client: RedisClient
    private let lifetimeSeconds: Int?
    private let key: String

    package init(_ results: RedisResults) {
        client = results.client
        lifetimeSeconds = results.commands.expiry
        let name = results.commands.prefix + "chard-failed"
        // One script uses the keys of many messages, so a cluster must keep them in one slot.
        key = results.commands.isCluster ? RedisSlot.tagged(name) : name
    }

    private var indexKeys: [String] { ["\(key).order", "\(key).entries", "\(key).total"] }
    private var messagePrefix: String { "\(key):" }

    /// The tenant of a task, from its header or its argument, in the form that `keep` takes.
    package static func tenant(of arguments: FlowArguments) -> String { arguments.key(["tenant_id"]) }

    /// Stores a message, unless Redis is full.
    ///
    /// - Parameter time: When the task failed, in seconds since 1970.
    package func keep(_ message: [UInt8], of id: String, tenant: String, at time: Double) async throws {
        let size = message.count + Self.overhead
        _ = try await client.evaluate(
            Self.keepScript,
            keys: indexKeys,
            arguments: [messagePrefix, id, message, size, tenant, String(time), lifetimeSeconds ?? 0, maxTotalSize],
            whenFull: .reject
        )
    }

    /// Returns a task's message and the time of its failure, or nil if none is kept.
    package func message(of id: String) async throws -> (message: DeliveryBatch, time: Double)? {
        guard let stored = try await client.send(RedisCommand("GET", key: messagePrefix + id)).bytes else { return nil }
        let time = try await client.send(RedisCommand("ZSCORE", key: indexKeys[0], id)).text.flatMap(Double.init)
        return try time.map { (try StoredMessage.decode(stored), $0) }
    }

    package func remove(_ id: String) async throws { try await remove(id: id, tenant: "") }

    package func removeAll(ofTenant id: Int) async throws {
        let arguments = FlowArguments(args: [], kwargs: ["tenant_id": .int(id)], parameters: [])
        try await remove(id: "", tenant: Self.tenant(of: arguments))
    }

    private func remove(id: String, tenant: String) async throws {
        _ = try await client.evaluate(Self.removeScript, keys: indexKeys, arguments: [messagePrefix, id, tenant])
    }
}

extension Celery {
    /// Nil unless the result backend is Redis.
    package var failedMessages: FailedMessages? { results.map(FailedMessages.init) }
}
