import CeleryProtocol
import ChardIO
import OrderedCollections
import Synchronization

// A task waits for an unavailable server or after `Throttled` by a retry that does not count against its limit. The message's `retries` still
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
    static let waitsHeader = "x-chard-waits"
    fileprivate static let serverHeader = "x-chard-waits-for"

    fileprivate var waits: Int { retries > 0 ? min(max(header(Self.waitsHeader)?.intValue ?? 0, 0), retries) : 0 }

    var countedRetries: Int { retries - waits }
    package var awaitedServer: String? { retries > 0 ? header(Self.serverHeader)?.stringValue : nil }
}

extension TaskRun {
    /// Makes the next attempt a wait, for a server or a throttle.
    func waitNext(for server: String? = nil) {
        var headers: CeleryMap = [TaskMessage.waitsHeader: .int(message.waits &+ 1)]
        headers[TaskMessage.serverHeader] = server.map { .string($0) }
        state.withLock { [headers] in $0.rare.retryHeaders.merge(headers) { $1 } }
    }
}

extension TaskContext {
    /// Whether the task's options allow its code to run again.
    package var allowsRetries: Bool { run.known.rules.retry.maxRetries != 0 }

    /// How long the task should keep its slot for an unavailable server, before it waits in the broker and starts again.
    ///
    /// That is usually as long as it has run, so a short outage does not discard long work. An ordered task would lose its place, and
    /// shares its slot with nothing else.
    package func timesToKeepSlot(atMost patience: Duration) -> (usual: Duration, most: Duration) {
        let elapsed = Duration.nanoseconds(run.elapsed(at: .now))
        let most = (run.softTimeLimit ?? run.hardTimeLimit).map { min(patience, ($0 - elapsed) / 2) } ?? patience
        return (run.delivery.lane.isPartition ? most : min(most, elapsed), most)
    }

    /// Ends this attempt, to start again when the server is available. Throw what it returns.
    package func retry(whenAvailable server: String, after delay: Duration, cause: any Error) -> TaskRetry {
        var retry = TaskRetry(delay: delay, cause: cause)
        retry.awaitedServer = server
        return retry
    }
}
