import CeleryWorker
import ChardIO
import NIOCore
import Synchronization

/// The connections of one event loop. One timer serves them all, which costs less than a timer for each request.
///
/// It is `Sendable` because its mutable state is only used on that loop.
final class ConnectionSet: @unchecked Sendable {
    let executor: LoopExecutor
    let load: ServerLoad
    let maxConnections: Int
    /// The handler of every request.
    let respond: @Sendable (Exchange) async -> Void
    private(set) var isDraining = false
    /// The value of the `Date` header.
    private(set) var date = HTTPDate.text(seconds: Int(WallClock.seconds))
    private var connections: [ObjectIdentifier: HTTPConnection] = [:]

    init(
        on loop: any EventLoop,
        load: ServerLoad,
        maxConnections: Int,
        respond: @escaping @Sendable (Exchange) async -> Void
    ) {
        executor = LoopExecutor(loop)
        self.load = load
        self.maxConnections = maxConnections
        self.respond = respond

        loop.scheduleRepeatedTask(initialDelay: .seconds(1), delay: .seconds(1)) { [weak self] timer in
            guard let self else { return timer.cancel() }
            date = HTTPDate.text(seconds: Int(WallClock.seconds))
            let now = loop.now
            for connection in connections.values { connection.checkDeadlines(at: now) }
        }
    }

    /// Adds a connection.
    ///
    /// - Returns: False if the replica now has too many connections.
    func insert(_ connection: HTTPConnection) -> Bool {
        connections[ObjectIdentifier(connection)] = connection
        return load.connections.add(1, ordering: .relaxed).newValue <= maxConnections
    }

    func remove(_ connection: HTTPConnection) {
        guard connections.removeValue(forKey: ObjectIdentifier(connection)) != nil else { return }
        load.connections.subtract(1, ordering: .relaxed)
    }

    /// Ends waits and streams, and closes each connection after its response.
    func drain() {
        executor.onLoop { [self] in
            isDraining = true
            for connection in connections.values { connection.interruptWait() }
        }
        // Idle connections are closed a little later, because a request may already be on its way.
        executor.loop.scheduleTask(in: .milliseconds(250)) { [self] in
            for connection in connections.values { connection.closeIfIdle() }
        }
    }
}
