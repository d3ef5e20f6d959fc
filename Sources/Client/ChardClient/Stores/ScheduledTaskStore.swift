import CeleryProtocol
import ChardIO
import ChardRedis

/// Describes a queue's delayed tasks for `inspect scheduled`, because RabbitMQ cannot list a delay queue.
///
/// Each queue has a sorted set of descriptions, scored by their ETA in seconds. Nothing else depends on it.
package struct ScheduledTaskStore: Sendable {
    package struct Entry: Sendable {
        package var eta: Timestamp
        /// The task's description, as `inspect` shows it.
        package var info: CeleryValue

        package init(eta: Timestamp, info: CeleryValue) {
            self.eta = eta
            self.info = info
        }
    }

    /// The most entries of one queue. Those that are due last are left out.
    package static let limit = 10_000
    /// Celery's clients wait one second for a reply, so after this time a worker replies without the store.
    private static let timeout = Duration.milliseconds(500)
    /// How long a ticket stays claimed, in seconds.
    private static let ticketLifetime = 60

    private let results: RedisResults
    private let virtualHost: String

    /// Returns nil without Redis, and on a broker that can list its delayed tasks itself.
    package init?(_ celery: Celery) {
        guard let results = celery.results, !celery.broker.capabilities.contains(.exactDelays) else { return nil }
        self.results = results
        virtualHost = celery.configuration.broker.urls.first?.virtualHost ?? ""
    }

    /// Records delayed tasks. Adding an entry again changes nothing.
    package func add(_ entries: [Entry], to queue: String) async throws {
        let members = entries.map { entry -> (end: Double, value: any RedisArgument) in
            let eta = entry.eta.microsecondsSince1970
            return (Double(eta) / 1e6, JSONWriter.bytes(["eta": .int(Int(eta)), "info": entry.info]))
        }
        try await results.add(members, toExpiringSet: key(of: queue), now: WallClock.seconds, limit: Self.limit)
    }

    /// Returns the tasks that are not due yet. Of all callers with the same ticket, only the first gets a queue's
    /// tasks.
    package func entries(of queues: [String], ticket: String) async throws -> [Entry] {
        let claims = queues.map {
            RedisCommand("SET", key: "\(key(of: $0)).\(ticket)", "", "NX", "EX", Self.ticketLifetime)
        }
        let claimed = zip(queues, try await send(claims)).compactMap { queue, reply in reply.isNull ? nil : queue }

        let now = String(WallClock.seconds)
        let replies = try await send(claimed.map { RedisCommand("ZRANGEBYSCORE", key: key(of: $0), now, "+inf") })
        return replies.flatMap { $0.array ?? [] }.compactMap(Self.entry)
    }

    package func removeAll(of queue: String) async throws {
        _ = try await results.client.send(RedisCommand("DEL", key: key(of: queue)))
    }

    private func send(_ commands: [RedisCommand]) async throws -> [RedisValue] {
        let replies = try await results.client.pipeline(commands, timeout: Self.timeout)
        if let error = replies.lazy.compactMap(\.firstError).first { throw RedisError.server(error) }
        return replies
    }

    /// Apps in different virtual hosts may share a result backend, and have queues of the same name.
    private func key(of queue: String) -> String {
        results.commands.namespace.resultPrefix + "chard-scheduled." + MessageToken.name(from: virtualHost, queue)
    }

    private static func entry(_ member: RedisValue) -> Entry? {
        guard let value = member.bytes.flatMap({ try? JSONParser.parse($0) }), let eta = value["eta"]?.intValue,
            let info = value["info"]
        else { return nil }
        return Entry(eta: Timestamp(microsecondsSince1970: Int64(eta)), info: info)
    }
}
