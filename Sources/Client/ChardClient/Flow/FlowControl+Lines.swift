import CeleryProtocol
import ChardIO
import OrderedCollections

/// Lists the parked tasks, and finds out what they wait for.
extension FlowControl {
    /// The tasks of one `FlowLine`.
    package struct Line: Sendable {
        /// What they wait for, unless they are paused.
        package enum Reason: String, Sendable {
            case slot, rate, throttle, server
            /// Only for a free worker, in their turn. They are a backlog like the messages in their queue.
            case worker

            fileprivate var text: String {
                switch self {
                case .slot: "concurrency limit"
                case .rate: "rate limit"
                case .throttle: "throttle"
                case .server: "server"
                case .worker: "its turn"
                }
            }
        }

        package var queue: String
        /// Their holding queue.
        package var holdingQueue: String
        /// Nil for a pause, and empty if the line has tasks of any name.
        package var task: String?
        /// Arguments and values, or the id of the pause.
        package var key: String
        package var running: Int
        package var reason = Reason.slot
        /// The key of a throttle that `Throttled` has paused, and for how much longer.
        var pause: (scope: KeyedLine.Scope, time: Duration)?
        /// What its tasks need a server for, such as `model llama3:latest`.
        var service: String?

        /// Why its tasks wait, for people.
        package var reasonText: String {
            if reason == .server, let service { return service }
            guard let pause else { return reason.text }
            return "throttle, paused for \(Self.roundedForDisplay(pause.time).settingText)"
        }

        /// Rounds to the largest of seconds, minutes, hours and days of which the time has more than two.
        private static func roundedForDisplay(_ time: Duration) -> Duration {
            let minute: Int64 = 60
            let hour = 60 * minute
            let day = 24 * hour

            let seconds = time.components.seconds + 1
            let unit: Int64 =
                switch seconds {
                case ...(2 * minute): 1
                case ...(2 * hour): minute
                case ...(2 * day): hour
                default: day
                }
            return .seconds((seconds + unit / 2) / unit * unit)
        }

        package var isRateLimited: Bool { reason == .rate || reason == .throttle }

        static func rate(of task: String, isDue: Bool, queue: String, holdingQueue: String) -> Line {
            let key = isDue ? "due" : ""
            return Line(queue: queue, holdingQueue: holdingQueue, task: task, key: key, running: 0, reason: .rate)
        }
    }

    private static let linesPerPage = 500
    /// Stands in place of the key for a task's overflow queue.
    private static let furtherKeys = "(further keys)"

    /// At most `limit` lines of each queue.
    package func lines(limit: Int = 500, where isWanted: (FlowLine) -> Bool = { _ in true }) async throws -> [Line] {
        var all: [Line] = []
        let configured = celery.configuration.catalogue.queues.map(\.name)
        let queues = Set(configured + (try await store.queuesWithParkedTasks()))
        let bottlenecks = try await bottlenecks()
        for queue in queues.sorted() {
            for (line, number) in try await storedLines(of: queue, limit: limit) where isWanted(line) {
                let name = ParkedMessage.holdingQueue(number, of: queue)
                guard var described = try await describe(line, in: queue, holdingQueue: name) else { continue }
                if described.reason == .worker, described.service != nil, bottlenecks[queue] != nil {
                    described.reason = .server
                }
                // The store does not list the keys of an overflow queue. They count like the task's other keys.
                if line.isOverflow, let other = all.last(where: { $0.queue == queue && $0.task == described.task }) {
                    described.reason = other.reason
                }
                all.append(described)
            }
        }
        return all
    }

    /// Up to `limit` lines. Overflow lines are never left out, and come last.
    private func storedLines(of queue: String, limit: Int) async throws -> [(line: FlowLine, holdingQueue: Int)] {
        var cursor = 0
        var lines: [(line: FlowLine, holdingQueue: Int)] = []
        repeat {
            lines += try await store.lines(of: queue, from: &cursor, count: Self.linesPerPage)
        } while cursor != 0 && lines.count < max(limit, HoldLimits.holdingQueues)

        let overflows = lines.filter { $0.line.isOverflow }
        let others = lines.filter { !$0.line.isOverflow }
        return Array(others.prefix(max(0, limit - overflows.count))) + overflows
    }

    /// Returns nil for a holding queue whose line is unknown.
    private func describe(_ line: FlowLine, in queue: String, holdingQueue: String) async throws -> Line? {
        switch line {
        case .limit(let task, let key):
            let running = try await store.taken(line)
            return Line(queue: queue, holdingQueue: holdingQueue, task: task, key: key, running: running)
        case .rate(let task, let isDue):
            return Line.rate(of: task, isDue: isDue, queue: queue, holdingQueue: holdingQueue)
        case .keyed(let keyed):
            return try await describe(keyed: keyed, in: queue, holdingQueue: holdingQueue)
        case .pause(let id):
            return Line(queue: queue, holdingQueue: holdingQueue, task: nil, key: id, running: 0)
        case .overflow(let task):
            return Line(queue: queue, holdingQueue: holdingQueue, task: task, key: Self.furtherKeys, running: 0)
        case .stray:
            return nil
        }
    }

    /// The holding queues whose tasks more workers would help.
    package func backlogs() async throws -> Set<String> {
        let keyed = try await lines(limit: HoldLimits.holdingQueues) { $0.keyed != nil || $0.isOverflow }
        return Set(keyed.filter { $0.reason == .worker }.map(\.holdingQueue))
    }

    /// Finds out which of a keyed line's rules its tasks are waiting for. If several deny them, the last one counts.
    private func describe(keyed: KeyedLine, in queue: String, holdingQueue: String) async throws -> Line {
        let keys = [keyed.fair, keyed.throttle?.key, keyed.limit?.key].compactMap(\.self).filter { !$0.isEmpty }
        let key = OrderedSet(keys).joined(separator: ",")
        var line = Line(
            queue: queue,
            holdingQueue: holdingQueue,
            task: keyed.task ?? "",
            key: key,
            running: 0,
            reason: .worker
        )
        line.service = keyed.server

        func hasDeniedTasks(_ resource: FlowLine) async throws -> Bool {
            try await store.throttling(of: KeyedLine.refusals(of: resource)) != nil
        }
        if let task = keyed.task, try await hasDeniedTasks(.rate(task: task)) { line.reason = .rate }
        if let slots = keyed.slots {
            line.running = try await store.taken(slots)
            if try await hasDeniedTasks(slots) { line.reason = .slot }
        }
        if let scope = keyed.throttle, let time = try await store.throttling(of: scope) {
            line.reason = .throttle
            line.pause = time > .zero ? (scope, time) : nil
        }
        return line
    }
}
