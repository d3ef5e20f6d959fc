import CeleryProtocol
import ChardIO
import OrderedCollections
import Synchronization

// A task waits for an unavailable server by a retry that does not count against its limit. The message's `retries` still
// grows, because receipts, leases and checkpoints tell attempts apart by it.

/// Knows the servers that tasks can wait for.
package protocol AwaitedServers: Sendable {
    /// How long a task should wait for a server. Nil if the server is available, or unknown here.
    func delay(for server: String) async -> Duration?
}

extension Celery {
    private final class Slot: Sendable {
        let servers = Mutex<(any AwaitedServers)?>(nil)
    }

    package var awaitedServers: (any AwaitedServers)? { attachments.one(Slot.init).servers.withLock { $0 } }

    package func use(_ servers: any AwaitedServers) { attachments.one(Slot.init).servers.withLock { $0 = servers } }
}

extension TaskMessage {
    fileprivate static let waitsHeader = "x-chard-waits"
    fileprivate static let serverHeader = "x-chard-waits-for"

    fileprivate var waits: Int { retries > 0 ? min(max(header(Self.waitsHeader)?.intValue ?? 0, 0), retries) : 0 }

    var countedRetries: Int { retries - waits }
    var awaitedServer: String? { header(Self.serverHeader)?.stringValue }
}

extension TaskRun {
    /// For the message of its next attempt.
    var serverWaitHeaders: CeleryMap {
        let waits = message.waits
        guard let server = state.withLock(\.awaitedServer) else {
            return waits > 0 ? [TaskMessage.waitsHeader: .int(waits)] : [:]
        }
        return [TaskMessage.waitsHeader: .int(waits &+ 1), TaskMessage.serverHeader: .string(server)]
    }
}

extension TaskContext {
    /// Whether the task's options allow its code to run again.
    package var allowsRetries: Bool { run.known.rules.retry.maxRetries != 0 }

    /// How long the task should keep its slot for an unavailable server, before it waits in the broker and starts again.
    ///
    /// That is as long as it has run, so a short outage does not discard long work. An ordered task would lose its place, and
    /// shares its slot with nothing else.
    package func timeToKeepSlot(atMost patience: Duration) -> Duration {
        let elapsed = Duration.nanoseconds(run.elapsed(at: .now))
        let wanted = run.delivery.lane.isPartition ? patience : min(patience, elapsed)
        guard let limit = run.softTimeLimit ?? run.hardTimeLimit else { return wanted }
        return min(wanted, (limit - elapsed) / 2)
    }

    /// Ends this attempt, to start again when the server is available. Throw what it returns.
    package func retry(whenAvailable server: String, after delay: Duration, cause: any Error) -> TaskRetry {
        var retry = TaskRetry(delay: delay, cause: cause)
        retry.awaitedServer = server
        return retry
    }
}
