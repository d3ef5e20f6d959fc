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
    /// Another task provides its result: a replacement, or the original of a duplicate.
    case delegated
}

/// Lets beat and the process engine find out whether a task still exists.
extension Celery {
    /// Marks a task whose end beat waits for. It has no `x-chard-` prefix, so that retries keep it.
    package static let watchedHeader = "chard_watched"
    /// The header's value for a step of a durable process.
    package static let watchedStep: CeleryValue = "step"

    /// Records that a step of a durable process has ended its run, and gets its result from another task.
    package func noteDelegation(of message: TaskMessage) async {
        guard message.header(Self.watchedHeader) == Self.watchedStep else { return }
        await note(message, in: .delegated, for: .seconds(30 * 86_400))
    }

    /// Records where a watched task is for the given time. A failure only makes beat lose track of the task.
    package func note(_ message: TaskMessage, in location: WaitLocation, for time: Duration) async {
        guard let results, let watcher = message.header(Self.watchedHeader) else { return }
        // Only beat deletes this long-lived record. The process engine looks at the holding queues instead.
        if location == .holdingQueue, watcher == Self.watchedStep { return }
        // The margin covers the way back from a delay queue.
        let seconds = max(0, time.components.seconds) + 15
        let command = RedisCommand(
            "SET",
            key: Self.locationKey(message.id, results),
            location.rawValue,
            "EX",
            "\(seconds)"
        )
        do {
            _ = try await results.client.send(command, timeout: .seconds(2))
        } catch {
            troubles.note("recording where a periodic task waits", error, isBypassed: true)
        }
    }

    package func waitLocation(of id: String) async throws -> WaitLocation? {
        guard let results else { return nil }
        let reply = try await results.client.send(RedisCommand("GET", key: Self.locationKey(id, results)))
        return reply.text.flatMap(WaitLocation.init)
    }

    package func forgetWaitLocation(of id: String) async throws {
        guard let results else { return }
        _ = try await results.client.send(RedisCommand("DEL", key: Self.locationKey(id, results)))
    }

    /// Ready messages and consumers; nil if the queue does not exist.
    package func occupancy(of queue: String) async throws -> QueueStatus? {
        try await publisher.status(of: queue, timeout: .seconds(5))
    }

    private static func locationKey(_ id: String, _ results: RedisResults) -> String {
        results.commands.globalPrefix + "chard-place-" + id
    }
}
