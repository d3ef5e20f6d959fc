import ChardClient

/// The holding queues of one queue, under the rules of the Redis scripts. Each is identified by its number, and times
/// are in milliseconds.
struct HoldingQueueTable: Sendable {
    /// How long one worker's check of the free holding queues is valid.
    private static let checkInterval = Duration.milliseconds(4500)

    /// How many holding queues exist, or nil until a worker has opened the queue.
    private(set) var createdCount: Int?
    /// The holding queue that each line's tasks are parked in.
    private(set) var byLine: OrderedDictionary<FlowLine, Int> = [:]
    /// The holding queues that no line uses.
    private var free: [Int] = []
    /// When a task last arrived in each line. A line keeps its holding queue for a while after that.
    private var lastArrival: [FlowLine: Int] = [:]
    /// Until when no further worker needs to check the free holding queues.
    private var checkedUntil = 0

    var isOpen: Bool { createdCount != nil }
    var hasHoldingQueues: Bool { (createdCount ?? 0) > 0 }

    /// Records the holding queues that a worker has found in the broker. Those with messages get stray lines.
    mutating func open(count: Int, filled: [Int]) {
        for holdingQueue in filled { byLine[.stray(holdingQueue)] = holdingQueue }
        createdCount = createdCount ?? count
    }

    /// Records a task's arrival in a line, and returns the line's holding queue. A new line is assigned one.
    mutating func arrive(in line: FlowLine, now: Int) -> Int {
        lastArrival[line] = now
        if let holdingQueue = byLine[line] { return holdingQueue }

        let holdingQueue = allocate()
        byLine[line] = holdingQueue
        return holdingQueue
    }

    /// Takes a free holding queue, or creates one. If no more may be created, lines share one.
    private mutating func allocate() -> Int {
        if !free.isEmpty { return free.removeFirst() }

        let count = createdCount ?? 0
        guard count < HoldLimits.holdingQueues else { return byLine.count % count }
        createdCount = count + 1
        return count
    }

    /// Records that a task of a line has been parked in a holding queue.
    mutating func recordParked(in holdingQueue: Int, line: FlowLine, isHeld: Bool, now: Int) {
        // If the line has moved to another holding queue meanwhile, this one is listed under a stray line.
        let hasMoved = byLine[line, default: holdingQueue] != holdingQueue
        let listedLine = hasMoved ? FlowLine.stray(holdingQueue) : line

        if isHeld { lastArrival[listedLine] = now + HoldLimits.openWhileHeld.milliseconds }
        free.removeAll { $0 == holdingQueue }
        byLine[listedLine] = holdingQueue
    }

    /// Takes a holding queue from its line. Returns false if the line has another one, or a task has just arrived.
    mutating func release(_ holdingQueue: Int, from line: FlowLine, now: Int) -> Bool {
        let isIdle = now - lastArrival[line, default: 0] >= HoldLimits.openAfterArrival.milliseconds
        guard isIdle, byLine[line] == holdingQueue else { return false }

        lastArrival[line] = nil
        byLine[line] = nil
        if !byLine.values.contains(holdingQueue) { free.append(holdingQueue) }
        return true
    }

    /// Forgets which holding queue a line has, without marking that as free.
    mutating func removeLine(_ line: FlowLine) { byLine[line] = nil }

    /// Returns the free holding queues for the caller to check, or nil if another worker has just checked them.
    mutating func beginCheck(now: Int) -> [Int]? {
        guard now >= checkedUntil else { return nil }
        checkedUntil = now + Self.checkInterval.milliseconds
        return free
    }
}

/// The requests about holding queues.
extension MemoryHolds {
    /// How long no slot is given out after a loss of data.
    private static let quietPeriod = Duration.seconds(4)

    package func holdingQueue(of line: FlowLine, in queue: String) async throws -> Int {
        try await withTable(of: queue) { table, now in table.arrive(in: line, now: now) }
    }

    package func holdingQueueIfFree(of line: FlowLine, in queue: String, usesReserve: Bool) async throws -> Int? {
        try await perform { state, now in
            let maxLines = usesReserve ? state.maxLines.withReserve : state.maxLines.usual
            let lines = state.holdingQueues[queue]?.byLine.count ?? 0
            guard lines < maxLines || state.holdingQueues[queue]?.byLine[line] != nil else { return nil }
            return state.holdingQueues[queue, default: HoldingQueueTable()].arrive(in: line, now: now)
        }
    }

    package func parked(in holdingQueue: Int, _ line: FlowLine, of queue: String, isHeld: Bool) async throws {
        try await withTable(of: queue) { table, now in
            table.recordParked(in: holdingQueue, line: line, isHeld: isHeld, now: now)
        }
    }

    package func left(_ holdingQueue: Int, _ line: FlowLine, of queue: String) async throws -> Bool {
        try await withTable(of: queue) { table, now in table.release(holdingQueue, from: line, now: now) }
    }

    package func closedHoldingQueues(of queue: String) async throws -> [Int]? {
        try await withTable(of: queue) { table, now in table.beginCheck(now: now) }
    }

    package func queuesWithParkedTasks() async throws -> [String] {
        try await perform { state, _ in state.holdingQueues.filter(\.value.hasHoldingQueues).keys.sorted() }
    }

    package func holdingQueueCounts(of queues: [String]) async throws -> [Int?] {
        try await perform { state, _ in queues.map { state.holdingQueues[$0]?.createdCount } }
    }

    package func open(_ queue: String, holdingQueues count: Int, filled: [Int], hasLostData: Bool) async throws {
        try await perform { state, now in
            if hasLostData { state.quietUntil = now + Self.quietPeriod.milliseconds }
            state.holdingQueues[queue, default: HoldingQueueTable()].open(count: count, filled: filled)
        }
    }

    package func lines(
        of queue: String,
        from cursor: inout Int,
        count: Int
    ) async throws -> [(line: FlowLine, holdingQueue: Int)] {
        // All lines are returned at once, so the scan is complete.
        cursor = 0
        return try await withTable(of: queue) { table, _ in
            table.byLine.map { (line: $0.key, holdingQueue: $0.value) }
        }
    }

    private func withTable<Value: Sendable>(
        of queue: String,
        _ body: (inout HoldingQueueTable, _ now: Int) -> Value
    ) async throws -> Value {
        try await perform { state, now in body(&state.holdingQueues[queue, default: HoldingQueueTable()], now) }
    }
}
