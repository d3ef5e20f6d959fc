/// Tasks that a pause or a limit holds back. Most of them are in holding queues, so the depth of their own
/// queue does not include them.
package struct HeldCounts: Sendable {
    /// A pause, and the tasks that it holds.
    package struct Paused: Sendable {
        package var pause: Pause
        /// The number of tasks that the pause holds, by their queue.
        package var queues: [String: Int]
        /// Since when the pause has been seen to hold tasks, in seconds since 1970.
        package var holdingSince: Double?

        package var count: Int { queues.values.reduce(0, &+) }
    }

    /// Tasks of one key that wait for a limit, or for their turn.
    package struct Line: Sendable {
        /// The task's name, which is empty for tasks of any name.
        package var task: String
        package var key: String
        package var queue: String
        package var running: Int
        package var count: Int
        package var reason = FlowControl.Line.Reason.slot
        package var reasonText = ""
    }

    /// The held tasks of one queue, by what they wait for.
    package struct Counts: Sendable, Hashable {
        /// Paused tasks, including the ready messages of a queue that is paused as a whole.
        package var paused = 0
        /// Tasks that wait for a concurrency limit.
        package var waitingForSlot = 0
        /// Tasks that wait for a rate limit or a throttle.
        package var waitingForRate = 0
        /// Tasks that are parked until a model server or a vector store has a turn for them.
        package var waitingForServer = 0
        /// Tasks that are parked for fairness, or for a throttle that has room. The monitor counts them as ready
        /// messages of their queue.
        package var waitingForWorker = 0
        /// The holding queues of the tasks in `waitingForWorker`.
        package var backlogs: Set<String> = []
        /// Tasks that have a slot, or whose pause has ended, and that only need a worker.
        package var released = 0

        package var waitingForLimit: Int { waitingForSlot &+ waitingForRate &+ waitingForServer }
        /// All held tasks that the monitor does not count as ready messages.
        package var total: Int { paused &+ waitingForLimit &+ released }

        fileprivate mutating func add(_ count: Int, in queue: String, waitingFor reason: FlowControl.Line.Reason) {
            switch reason {
            case .slot: waitingForSlot &+= count
            case .rate, .throttle: waitingForRate &+= count
            case .server: waitingForServer &+= count
            case .worker:
                waitingForWorker &+= count
                backlogs.insert(queue)
            }
        }
    }

    /// The maximum number of lines that are read for each queue. Each costs a request to Redis.
    package static let mostLines = 500

    package var pauses: [Paused] = []
    /// The lines, the longest first.
    package var lines: [Line] = []
    /// The servers that tasks wait for, by queue.
    package var bottlenecks: [String: [Bottleneck]] = [:]
    package private(set) var queues: [String: Counts] = [:]
    /// The holding queues and turn queues that these counts include.
    package private(set) var counted: Set<String> = []
    /// When the tasks were counted, in seconds since 1970, or 0 if they never were.
    package var time = 0.0
    /// Why the tasks could not be counted again.
    package var problem: String?

    package init() {}

    /// Counts the tasks that the pauses and the lines hold.
    ///
    /// - Parameter depth: Returns the number of ready messages of a queue in the broker.
    package init(
        pauses: [Pause],
        lines: [FlowControl.Line],
        depth: (String) async throws -> Int
    ) async rethrows {
        var pausedTasks = Dictionary(pauses.map { ($0.id, [String: Int]()) }) { first, _ in first }
        for pause in pauses where pause.isOfWholeQueue {
            guard let queue = pause.queue, queues[queue] == nil else { continue }
            let count = try await depth(queue)
            pausedTasks[pause.id] = [queue: count]
            queues[queue] = Counts(paused: count)
        }
        for (queue, lines) in Dictionary(grouping: lines, by: \.queue) {
            try await count(lines, of: queue, pausedTasks: &pausedTasks, depth: depth)
        }

        self.pauses = pauses.map { Paused(pause: $0, queues: pausedTasks[$0.id] ?? [:]) }
        self.lines = Self.merged(self.lines)
    }

    /// Counts the tasks in the holding queues and in the turn queue of one queue.
    ///
    /// - Parameter pausedTasks: The number of tasks that each pause holds, by its ID and their queue.
    private mutating func count(
        _ lines: [FlowControl.Line],
        of queue: String,
        pausedTasks: inout [String: [String: Int]],
        depth: (String) async throws -> Int
    ) async rethrows {
        var counts = queues[queue] ?? Counts()
        var depths: [String: Int] = [:]

        // Lines can share a holding queue, which counts only once. The lines of pauses, which name no task, come first.
        for line in lines where line.task == nil && depths[line.holdingQueue] == nil {
            let count = try await depth(line.holdingQueue)
            depths[line.holdingQueue] = count

            let isStillPaused = pausedTasks[line.key] != nil
            if isStillPaused {
                pausedTasks[line.key]?[queue] = count
                counts.paused &+= count
            } else {
                counts.released &+= count
            }
        }

        for line in lines {
            guard let task = line.task else { continue }
            if depths[line.holdingQueue] == nil {
                let count = try await depth(line.holdingQueue)
                depths[line.holdingQueue] = count
                counts.add(count, in: line.holdingQueue, waitingFor: line.reason)
            }
            append(line, task: task, count: depths[line.holdingQueue, default: 0])
        }
        counted.formUnion(depths.keys)

        if lines.count >= Self.mostLines {
            // The lines that were not read are counted like most of those that were.
            let usualReason = Self.mostCommonReason(of: lines)
            for number in 0..<HoldLimits.holdingQueues {
                let holdingQueue = ParkedMessage.holdingQueue(number, of: queue)
                if depths[holdingQueue] == nil {
                    counts.add(try await depth(holdingQueue), in: holdingQueue, waitingFor: usualReason)
                }
                counted.insert(holdingQueue)
            }
        }

        let turnQueue = ParkedMessage.turns(of: queue)
        counts.released &+= try await depth(turnQueue)
        counted.insert(turnQueue)
        queues[queue] = counts
    }

    /// Adds a line to `lines`. An empty line that waits for anything but a slot is left out, because it stays open
    /// for a while, or for good without Redis.
    private mutating func append(_ line: FlowControl.Line, task: String, count: Int) {
        guard count > 0 || line.reason == .slot else { return }
        var held = Line(task: task, key: line.key, queue: line.queue, running: line.running, count: count)
        held.reason = line.reason
        held.reasonText = line.reasonText
        lines.append(held)
    }

    private static func mostCommonReason(of lines: [FlowControl.Line]) -> FlowControl.Line.Reason {
        let linesByReason = Dictionary(grouping: lines, by: \.reason)
        return linesByReason.max { $0.value.count < $1.value.count }?.key ?? .slot
    }

    /// Merges the lines of each key, which has one for each priority and one for its due tasks, and puts the longest
    /// first.
    private static func merged(_ lines: [Line]) -> [Line] {
        let groups = Dictionary(grouping: lines) { line in
            [line.queue, line.task, line.key, line.reason == .server ? line.reasonText : line.reason.rawValue]
        }
        let merged = groups.values.map { group in
            var line = group[0]
            line.count = group.reduce(0) { $0 &+ $1.count }
            return line
        }
        return merged.sorted { left, right in
            guard left.count == right.count else { return left.count > right.count }
            return (left.task, left.key, left.queue) < (right.task, right.key, right.queue)
        }
    }

    /// Each server that tasks wait for, with their queues, in the order of the servers' names.
    package var queuesByBottleneck: [(bottleneck: Bottleneck, queues: [String])] {
        let pairs = bottlenecks.flatMap { queue, servers in servers.map { (bottleneck: $0, queue: queue) } }
        return Dictionary(grouping: pairs, by: \.bottleneck)
            .map { (bottleneck: $0.key, queues: $0.value.map(\.queue).sorted()) }
            .sorted { $0.bottleneck.storedName < $1.bottleneck.storedName }
    }

    package subscript(queue: String) -> Counts { queues[queue] ?? Counts() }

    package var isEmpty: Bool { pauses.isEmpty && lines.isEmpty && bottlenecks.isEmpty }
    package var paused: Int { queues.values.reduce(0) { $0 &+ $1.paused } }
    package var waitingForLimit: Int { queues.values.reduce(0) { $0 &+ $1.waitingForLimit } }
}
