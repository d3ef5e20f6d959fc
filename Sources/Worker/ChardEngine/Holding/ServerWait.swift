import CeleryProtocol
import ChardHTTP
import ChardIO
import OrderedCollections
import Synchronization

// A task waits for an unavailable server, or after `Throttled`, with a retry that does not count against its limit. The
// message's `retries` still grows, because receipts, leases and checkpoints distinguish attempts by it.

/// Reports the availability of the servers that tasks can wait for.
package protocol AwaitedServers: Sendable {
    /// How long a task should wait for a server. Nil if the server is available, or unknown here.
    func delay(for server: String) async -> Duration?

    /// The name for people of the unavailable server that a message waits for.
    func displayName(of awaited: String) async -> String

    /// The servers that provide a `ServerChoice.service` now. It is empty if calls to it need no turn.
    func servers(for service: String) -> [ServerChoice.Server]
}

extension AwaitedServers {
    package func displayName(of awaited: String) async -> String { awaited }
    package func servers(for service: String) -> [ServerChoice.Server] { [] }
}

extension Celery {
    /// Holds a client's ``AwaitedServers`` among its attachments.
    private final class Slot: Sendable {
        let servers = Mutex<(any AwaitedServers)?>(nil)
    }

    package var awaitedServers: (any AwaitedServers)? { attachments.one(Slot.init).servers.withLock { $0 } }

    package func use(_ servers: any AwaitedServers) { attachments.one(Slot.init).servers.withLock { $0 = servers } }
}

extension TaskMessage {
    /// The header that counts how many of a message's retries were waits.
    static let waitsHeader = "x-chard-waits"
    /// The header that names the server that a message waits for.
    fileprivate static let serverHeader = "x-chard-waits-for"

    fileprivate var waits: Int {
        guard retries > 0 else { return 0 }
        let stated = header(Self.waitsHeader)?.intValue ?? 0
        return min(max(stated, 0), retries)
    }

    /// The retries that count against `max_retries`.
    var countedRetries: Int { retries - waits }

    /// The server that the message waits for, if it does.
    package var awaitedServer: String? { retries > 0 ? header(Self.serverHeader)?.stringValue : nil }
}

extension TaskRun {
    /// Marks the next retry as a wait for a server or a throttle.
    func waitNext(for server: String? = nil) {
        var headers: CeleryMap = [TaskMessage.waitsHeader: .int(message.waits &+ 1)]
        headers[TaskMessage.serverHeader] = server.map { .string($0) }
        state.withLock { [headers] in $0.rare.retryHeaders.merge(headers) { $1 } }
    }
}

extension TaskContext {
    /// Whether the task's options allow its code to run again.
    package var allowsRetries: Bool { run.known.rules.retry.maxRetries != 0 }

    /// How long the task should keep its slot for an unavailable server, before it waits in the broker and starts
    /// again.
    ///
    /// That is usually as long as the task has run, so that a short outage does not discard long work. An ordered task
    /// waits for the longest time, because no other task of its partition could use the slot.
    package func timesToKeepSlot(atMost timeout: Duration) -> (usual: Duration, most: Duration) {
        let elapsed = Duration.nanoseconds(run.elapsed(at: .now))
        var most = timeout
        if let limit = run.softTimeLimit ?? run.hardTimeLimit { most = min(timeout, (limit - elapsed) / 2) }
        return (run.delivery.lane.isPartition ? most : min(most, elapsed), most)
    }

    /// Ends this attempt, to start again when the server is available. Throw what it returns.
    package func retry(whenAvailable server: String, after delay: Duration, cause: any Error) -> TaskRetry {
        var retry = TaskRetry(delay: delay, cause: cause)
        retry.awaitedServer = server
        return retry
    }
}
