import CeleryWorker
import ChardIO
import NIOCore
import Synchronization

/// What all connections of a replica are doing.
final class ServerLoad: Sendable {
    let connections = Atomic(0)
    /// Includes requests whose client has left.
    let requests = Atomic(0)
    let isStopping = Atomic(false)
}

/// The connections of one event loop. One timer serves them all, which costs less than a timer for each request.
///
/// Sendable because its mutable state is only used on that loop.
final class ConnectionSet: @unchecked Sendable {
    let executor: LoopExecutor
    let load: ServerLoad
    let maxConnections: Int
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

    /// - Returns: False if the replica has too many connections.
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
        // A request may already be on its way over an idle connection.
        executor.loop.scheduleTask(in: .milliseconds(250)) { [self] in
            for connection in connections.values { connection.closeIfIdle() }
        }
    }
}

enum HTTPDate {
    private static let weekdays = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"]
    private static let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]

    /// For example `Sun, 06 Nov 1994 08:49:37 GMT`.
    static func text(seconds: Int) -> String {
        func pair(_ number: Int) -> String { (number < 10 ? "0" : "") + String(number) }
        let (days, rest) = max(0, seconds).quotientAndRemainder(dividingBy: 86_400)
        let date = Timestamp.civil(days: days)
        let time = [rest / 3600, rest / 60 % 60, rest % 60].map(pair).joined(separator: ":")
        return "\(weekdays[days % 7]), \(pair(date.day)) \(months[date.month - 1]) \(date.year) \(time) GMT"
    }
}
