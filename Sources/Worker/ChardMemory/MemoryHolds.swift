import ChardClient

/// The state of flow control in memory, under the rules of the Redis scripts. This file has the slots of concurrency
/// limits, the holding queues and the locks. Times are in milliseconds.
package struct MemoryHolds: HoldStore {
    package struct State: Sendable {
        /// The holding queues of one queue. Each is identified by its number.
        struct HoldingQueueTable {
            /// How many holding queues exist, or nil until a worker has opened the queue.
            var createdCount: Int?
            /// The holding queue that each line's tasks are parked in.
            var byLine: OrderedDictionary<FlowLine, Int> = [:]
            /// The holding queues that no line uses.
            var free: [Int] = []
            /// When a task last arrived in each line. A line keeps its holding queue for a while after that.
            var lastArrival: [FlowLine: Int] = [:]
            /// Until when no further worker needs to check the free holding queues.
            var checkedUntil = 0
        }

        /// The pauses and the rules that were set at run time, by their names.
        var entries: [String: String] = [:]
        /// For each line, the tokens that hold its slots, and when each expires.
        var slots: [FlowLine: [String: Int]] = [:]
        /// For each line, the queue that waits for one of its slots.
        var waiters: [FlowLine: (queue: String, since: Int, until: Int)] = [:]
        /// The holding queues, by the name of the queue that they belong to.
        var holdingQueues: [String: HoldingQueueTable] = [:]
        /// The lines in which slots were freed, for a caller that stands in for the workers.
        var freed: [(line: FlowLine, queue: String)] = []
        /// Until when no slot is given out after a loss of data, so that running tasks can take theirs again.
        var quietUntil = 0
        var throttles: [KeyedLine.Scope: MemoryThrottle] = [:]
        /// For each task, the throttles' scopes that it has paused, and until when.
        var pauses: [String: [KeyedLine.Scope: Int]] = [:]
        var locks: [String: (owner: String, until: Int)] = [:]
        /// The claims of unique tasks, by their keys.
        var claims: [String: StoredClaim] = [:]
        /// The bursts of debounced tasks, by their keys.
        var bursts: [String: MemoryBurst] = [:]
        /// For each task ID, the duplicates that wait for that task's result.
        var followers: [String: [String]] = [:]
        /// For each task ID, how the task has ended or which other task it follows.
        var ends: [String: (mark: Following, at: Int, until: Int)] = [:]
        /// For each queue, the tasks with followers that are checked in case they are lost.
        var followed: [String: OrderedDictionary<FollowedTask, (due: Int, deadline: Int)>] = [:]
        /// For each queue, the runs that hold a claim, and when each counts as dead.
        var watched: [String: OrderedDictionary<String, Int>] = [:]

        /// Removes a line's expired slots, and returns the number of slots that are still in use.
        mutating func expire(_ line: FlowLine, _ now: Int) -> Int {
            slots[line] = slots[line]?.filter { $0.value > now }
            return slots[line]?.count ?? 0
        }

        /// Describes everything that still blocks a task.
        package func held(at now: Int) -> [String] {
            var descriptions: [String] = []
            for (line, expiries) in slots where expiries.values.contains(where: { $0 > now }) {
                descriptions.append("slot \(line.text)")
            }
            for (key, stored) in claims
            where stored.listedUntil > now && [.waiting, .running].contains(stored.claim.state) {
                descriptions.append("\(stored.claim.state) claim \(key)")
            }
            return descriptions.sorted()
        }
    }

    /// How long one worker's check of the free holding queues is valid.
    private static let freeQueuesCheckInterval = 4500
    /// How long no slot is given out after a loss of data.
    private static let quietPeriod = 4000

    let link: MemoryLink

    /// Runs a request on the state, as one script of Redis would.
    func perform<Value: Sendable>(_ body: (inout State, _ now: Int) -> Value) async throws -> Value {
        try await link.redis { servers in servers.holds { body(&$0, servers.now) } }
    }

    package func entries() async throws -> [String: String] { try await perform { state, _ in state.entries } }

    package func setEntry(_ text: String?, named name: String) async throws {
        try await perform { state, _ in state.entries[name] = text }
    }

    // MARK: Slots

    package func take(_ request: SlotRequest) async throws -> SlotAcquisition {
        let line = request.line
        let queue = request.contender ?? request.queue
        return try await perform { state, now in
            guard let holdingQueues = state.holdingQueues[request.queue], holdingQueues.createdCount != nil else {
                return .unknown
            }

            let usedSlots = state.expire(line, now)
            let waiter = state.waiters[line].flatMap { $0.until > now ? $0 : nil }
            let isOwnWait = waiter?.queue == queue

            // A token that already holds a slot only renews it.
            if state.slots[line]?[request.token] == nil {
                if now < state.quietUntil { return .recovering }
                if !request.isFirst, let holdingQueue = holdingQueues.byLine[line] { return .behind(holdingQueue) }

                // Queues that share a limit take turns, so the slot is kept for another queue that has waited long
                // enough.
                let waitedFor = waiter.map { now - $0.since }
                let isOtherQueuesTurn = !isOwnWait && waitedFor.map { $0 >= HoldLimits.queueTurn.milliseconds } == true
                if usedSlots >= request.limit || isOtherQueuesTurn {
                    if request.isFirst, waiter == nil || isOwnWait {
                        let until = now + HoldLimits.queueTurnLifetime.milliseconds
                        state.waiters[line] = (queue: queue, since: waiter?.since ?? now, until: until)
                    }
                    return .full
                }
            }

            if isOwnWait { state.waiters[line] = nil }
            state.slots[line, default: [:]][request.token] = now + HoldLimits.lease.milliseconds
            return .taken
        }
    }

    package func keep(_ token: String, _ line: FlowLine) async throws {
        try await perform { state, now in state.slots[line, default: [:]][token] = now + HoldLimits.lease.milliseconds }
    }

    package func free(_ token: String, _ line: FlowLine, of queue: String) async throws -> Int? {
        try await perform { state, _ in
            state.slots[line]?[token] = nil
            state.freed.append((line, queue))
            return state.holdingQueues[queue]?.byLine[line]
        }
    }

    package func taken(_ line: FlowLine) async throws -> Int {
        try await perform { state, now in state.expire(line, now) }
    }

    // MARK: Holding queues

    package func holdingQueue(of line: FlowLine, in queue: String) async throws -> Int {
        try await holdingQueues(of: queue) { holdingQueues, now in
            holdingQueues.lastArrival[line] = now
            if let holdingQueue = holdingQueues.byLine[line] { return holdingQueue }

            let createdCount = holdingQueues.createdCount ?? 0
            if holdingQueues.free.isEmpty, createdCount < line.maxHoldingQueues {
                holdingQueues.free = [createdCount]
                holdingQueues.createdCount = createdCount + 1
            }

            // If none is free and no more may be created, lines share a holding queue.
            let holdingQueue =
                holdingQueues.free.isEmpty
                ? holdingQueues.byLine.count % createdCount : holdingQueues.free.removeFirst()
            holdingQueues.byLine[line] = holdingQueue
            return holdingQueue
        }
    }

    package func parked(in holdingQueue: Int, _ line: FlowLine, of queue: String, isHeld: Bool) async throws {
        try await holdingQueues(of: queue) { holdingQueues, now in
            // If the line has moved to another holding queue meanwhile, this one is listed under a stray line.
            let assigned = holdingQueues.byLine[line]
            let line = assigned == nil || assigned == holdingQueue ? line : .stray(holdingQueue)
            if isHeld { holdingQueues.lastArrival[line] = now + HoldLimits.openWhileHeld.milliseconds }
            holdingQueues.free.removeAll { $0 == holdingQueue }
            holdingQueues.byLine[line] = holdingQueue
        }
    }

    package func left(_ holdingQueue: Int, _ line: FlowLine, of queue: String) async throws -> Bool {
        try await holdingQueues(of: queue) { holdingQueues, now in
            let idleTime = now - (holdingQueues.lastArrival[line] ?? 0)
            guard idleTime >= HoldLimits.openAfterArrival.milliseconds, holdingQueues.byLine[line] == holdingQueue
            else {
                return false
            }

            holdingQueues.lastArrival[line] = nil
            holdingQueues.byLine[line] = nil
            if !holdingQueues.byLine.values.contains(holdingQueue) { holdingQueues.free.append(holdingQueue) }
            return true
        }
    }

    package func closedHoldingQueues(of queue: String) async throws -> [Int]? {
        try await holdingQueues(of: queue) { holdingQueues, now in
            guard now >= holdingQueues.checkedUntil else { return nil }
            holdingQueues.checkedUntil = now + Self.freeQueuesCheckInterval
            return holdingQueues.free
        }
    }

    package func queuesWithParkedTasks() async throws -> [String] {
        try await perform { state, _ in
            state.holdingQueues.filter { _, table in (table.createdCount ?? 0) > 0 }.keys.sorted()
        }
    }

    package func holdingQueueCounts(of queues: [String]) async throws -> [Int?] {
        try await perform { state, _ in queues.map { state.holdingQueues[$0]?.createdCount } }
    }

    package func open(_ queue: String, holdingQueues count: Int, filled: [Int], hasLostData: Bool) async throws {
        try await perform { state, now in
            if hasLostData { state.quietUntil = now + Self.quietPeriod }
            var holdingQueues = state.holdingQueues[queue] ?? State.HoldingQueueTable()
            for holdingQueue in filled { holdingQueues.byLine[.stray(holdingQueue)] = holdingQueue }
            holdingQueues.createdCount = holdingQueues.createdCount ?? count
            state.holdingQueues[queue] = holdingQueues
        }
    }

    package func lines(
        of queue: String,
        from cursor: inout Int,
        count: Int
    ) async throws -> [(line: FlowLine, holdingQueue: Int)] {
        cursor = 0
        return try await holdingQueues(of: queue) { holdingQueues, _ in
            holdingQueues.byLine.map { (line: $0.key, holdingQueue: $0.value) }
        }
    }

    private func holdingQueues<Value: Sendable>(
        of queue: String,
        _ body: (inout State.HoldingQueueTable, _ now: Int) -> Value
    ) async throws -> Value {
        try await perform { state, now in body(&state.holdingQueues[queue, default: State.HoldingQueueTable()], now) }
    }

    // MARK: Locks

    package func lock(_ name: String, for owner: String, _ time: Duration) async throws -> Bool {
        try await perform { state, now in
            if let lock = state.locks[name], lock.owner != owner, lock.until > now { return false }
            state.locks[name] = (owner, now + time.milliseconds)
            return true
        }
    }

    package func unlock(_ name: String, of owner: String) async throws {
        try await perform { state, _ in
            if state.locks[name]?.owner == owner { state.locks[name] = nil }
        }
    }
}
