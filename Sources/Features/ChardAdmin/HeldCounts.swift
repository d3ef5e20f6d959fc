/// Tasks that a pause or a limit holds back. Most of them are in holding queues, so the depth of their own
/// queue does not include them.
package struct HeldCounts: Sendable {
    package struct Paused: Sendable {
        package var pause: Pause
        /// The tasks that it holds, by their queue.
        package var queues: [String: Int]
        /// Since when it has been seen to hold tasks, in seconds since 1970.
        package var holdingSince: Double?

        package var count: Int { queues.values.reduce(0, &+) }
    }

    /// Tasks of one key that wait for a limit, or for their turn.
    package struct Line: Sendable {
        /// Empty for tasks of any name.
        package var task: String
        package var key: String
        package var queue: String
        package var running: Int
        package var count: Int
        package var reason = FlowControl.Line.Reason.slot
        package var reasonText = ""
    }

    package struct Counts: Sendable, Hashable {
        /// Includes the ready messages of a queue that is paused as a whole.
        package var paused = 0
        package var waitingForSlot = 0
        /// For a rate limit or a throttle.
        package var waitingForRate = 0
        /// Parked for fairness, or for a throttle that has room. The monitor counts them as ready messages of their queue.
        package var waitingForWorker = 0
        /// The holding queues of those.
        package var backlogs: Set<String> = []
        /// They have a slot, or their pause has ended, and they only need a worker.
        package var released = 0

        package var waitingForLimit: Int { waitingForSlot &+ waitingForRate }
        /// All that the monitor does not count as ready messages.
        package var total: Int { paused &+ waitingForLimit &+ released }

        fileprivate mutating func add(_ count: Int, in queue: String, waitingFor reason: FlowControl.Line.Reason) {
            switch reason {
            case .slot: waitingForSlot &+= count
            case .rate, .throttle: waitingForRate &+= count
            case .worker:
                waitingForWorker &+= count
                backlogs.insert(queue)
            }
        }
    }

    /// Lines that are read for each queue. Each costs a request to Redis.
    package static let mostLines = 500

    package var pauses: [Paused] = []
    /// The longest first.
    package var lines: [Line] = []
    package private(set) var queues: [String: Counts] = [:]
    /// The holding queues and turn queues that these counts include.
    package private(set) var counted: Set<String> = []
    /// When they were counted, in seconds since 1970; 0: never.
    package var time = 0.0
    /// Why they could not be counted again.
    package var problem: String?

    package init() {}

    /// - Parameter depth: The ready messages of a queue in the broker.
    package init(
        pauses: [Pause],
        lines: [FlowControl.Line],
        depth: (String) async throws -> Int
    ) async rethrows {
        var held = Dictionary(pauses.map { ($0.id, [String: Int]()) }) { first, _ in first }
        for pause in pauses where pause.isOfWholeQueue {
            guard let queue = pause.queue, queues[queue] == nil else { continue }
            let count = try await depth(queue)
            held[pause.id] = [queue: count]
            queues[queue] = Counts(paused: count)
        }
        for (queue, lines) in Dictionary(grouping: lines, by: \.queue) {
            var counts = queues[queue] ?? Counts()
            var depths: [String: Int] = [:]
            // Lines can share a holding queue, which counts once, and for a pause first.
            for line in lines.filter({ $0.task == nil }) + lines.filter({ $0.task != nil }) {
                let isNew = depths[line.holdingQueue] == nil
                if isNew { depths[line.holdingQueue] = try await depth(line.holdingQueue) }
                let count = depths[line.holdingQueue] ?? 0
                if let task = line.task {
                    var own = Line(task: task, key: line.key, queue: queue, running: line.running, count: count)
                    own.reason = line.reason
                    own.reasonText = line.reasonText
                    // Such a line stays open for a while, or for good without Redis.
                    if count > 0 || own.reason == .slot { self.lines.append(own) }
                    if isNew { counts.add(count, in: line.holdingQueue, waitingFor: own.reason) }
                } else if isNew, held[line.key] != nil {
                    held[line.key]?[queue] = count
                    counts.paused &+= count
                } else if isNew {
                    counts.released &+= count
                }
            }
            // The lines that were not read are counted like most of those that were.
            let usual = Dictionary(grouping: lines, by: \.reason).max { $0.value.count < $1.value.count }?.key ?? .slot
            for number in 0..<(lines.count < Self.mostLines ? 0 : HoldLimits.holdingQueues) {
                let holdingQueue = ParkedMessage.holdingQueue(number, of: queue)
                if depths[holdingQueue] == nil {
                    counts.add(try await depth(holdingQueue), in: holdingQueue, waitingFor: usual)
                }
                counted.insert(holdingQueue)
            }
            counts.released &+= try await depth(ParkedMessage.turns(of: queue))
            counted.formUnion(depths.keys)
            counted.insert(ParkedMessage.turns(of: queue))
            queues[queue] = counts
        }
        self.pauses = pauses.map { Paused(pause: $0, queues: held[$0.id] ?? [:]) }
        // A key has a line for each priority, and for its due tasks.
        let rows = Dictionary(grouping: self.lines) { [$0.queue, $0.task, $0.key, $0.reason.rawValue] }
        self.lines = rows.values.map { row in row.dropFirst().reduce(into: row[0]) { $0.count &+= $1.count } }
        self.lines.sort { ($1.count, $0.task, $0.key, $0.queue) < ($0.count, $1.task, $1.key, $1.queue) }
    }

    package subscript(queue: String) -> Counts { queues[queue] ?? Counts() }

    package var isEmpty: Bool { pauses.isEmpty && lines.isEmpty }
    package var paused: Int { queues.values.reduce(0) { $0 &+ $1.paused } }
    package var waitingForLimit: Int { queues.values.reduce(0) { $0 &+ $1.waitingForLimit } }
}
