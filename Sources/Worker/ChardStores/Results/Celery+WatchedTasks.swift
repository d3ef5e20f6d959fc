import CeleryProtocol
import ChardClient
import ChardRedis

/// A place where a task can be that neither its queue nor a worker shows.
package enum WaitLocation: String, Sendable {
    case delayQueue = "delayed"
    /// The task was parked. It is not recorded when it leaves again.
    case holdingQueue = "parked"
    /// The task has started a durable process, whose end is its result.
    case process
}

/// Lets beat find out whether a run still exists.
extension Celery {
    /// Marks a task whose end beat waits for. It has no `x-chard-` prefix, so that retries keep it.
    package static let watchedHeader = "chard_watched"

    /// Records where a watched task is for the given time. A failure only makes beat lose track of the task.
    package func note(_ message: TaskMessage, in place: WaitLocation, for time: Duration) async {
        guard let results, message.header(Self.watchedHeader) != nil else { return }
        // The margin covers the way back from a delay queue.
        let seconds = max(0, time.components.seconds) + 15
        let command = RedisCommand("SET", key: Self.placeKey(message.id, results), place.rawValue, "EX", "\(seconds)")
        do {
            _ = try await results.client.send(command, timeout: .seconds(2))
        } catch {
            troubles.note("recording where a periodic task waits", error, isBypassed: true)
        }
    }

    package func waitLocation(of id: String) async throws -> WaitLocation? {
        guard let results else { return nil }
        let reply = try await results.client.send(RedisCommand("GET", key: Self.placeKey(id, results)))
        return reply.text.flatMap(WaitLocation.init)
    }

    package func forgetWaitLocation(of id: String) async throws {
        guard let results else { return }
        _ = try await results.client.send(RedisCommand("DEL", key: Self.placeKey(id, results)))
    }

    /// Ready messages and consumers; nil if the queue does not exist.
    package func occupancy(of queue: String) async throws -> QueueStatus? {
        try await publisher.status(of: queue, timeout: .seconds(5))
    }

    private static func placeKey(_ id: String, _ results: RedisResults) -> String {
        results.commands.globalPrefix + "chard-place-" + id
    }
}
