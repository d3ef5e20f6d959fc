import ChardClient

/// Slots and holding queues in memory, under the rules of the Redis scripts. Times are milliseconds.
package struct MemoryHolds: HoldStore {
    package struct State: Sendable {
        struct HoldingQueueTable {
            var made: Int?
            var byLine: OrderedDictionary<FlowLine, Int> = [:]
            var free: [Int] = []
            var came: [FlowLine: Int] = [:]
            var checkedUntil = 0
        }

        var entries: [String: String] = [:]
        /// When each token expires.
        var slots: [FlowLine: [String: Int]] = [:]
        /// The queue that waits for a slot.
        var waiters: [FlowLine: (queue: String, since: Int, until: Int)] = [:]
        var holdingQueues: [String: HoldingQueueTable] = [:]
        /// The lines in which slots were freed, for a caller that stands in for the workers.
        var freed: [(line: FlowLine, queue: String)] = []
        var quietUntil = 0
        var throttles: [KeyedLine.Scope: MemoryThrottle] = [:]
        /// By task: the scopes that it has paused, and until when.
        var pauses: [String: [KeyedLine.Scope: Int]] = [:]
        var locks: [String: (owner: String, until: Int)] = [:]
        var claims: [String: StoredClaim] = [:]
        var bursts: [String: MemoryBurst] = [:]
        var followers: [String: [String]] = [:]
        var ends: [String: (mark: Following, at: Int, until: Int)] = [:]
        var followed: [String: OrderedDictionary<FollowedTask, (due: Int, deadline: Int)>] = [:]
        var watched: [String: OrderedDictionary<String, Int>] = [:]

        /// The number of slots in use.
        mutating func expire(_ line: FlowLine, _ now: Int) -> Int {
            slots[line] = slots[line]?.filter { $0.value > now }
            return slots[line]?.count ?? 0
        }

        /// Describes everything that still blocks a task.
        package func held(at now: Int) -> [String] {
            let slots = slots.filter { $0.value.values.contains { $0 > now } }.map { "slot \($0.key.text)" }
            let claims = claims.filter {
                $0.value.listedUntil > now && [.waiting, .running].contains($0.value.claim.state)
            }
            return (slots + claims.map { "\($0.value.claim.state) claim \($0.key)" }).sorted()
        }
    }

    let link: MemoryLink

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
            guard let holdingQueues = state.holdingQueues[request.queue], holdingQueues.made != nil else {
                return .unknown
            }
            let count = state.expire(line, now)
            let waiter = state.waiters[line].flatMap { $0.until > now ? $0 : nil }
            if state.slots[line]?[request.token] == nil {
                if now < state.quietUntil { return .notNow }
                if !request.isFirst, let holdingQueue = holdingQueues.byLine[line] { return .behind(holdingQueue) }
                let isOthers = waiter.map { $0.queue != queue && now - $0.since >= HoldLimits.queueTurn.milliseconds }
                if count >= request.limit || isOthers == true {
                    if request.isFirst, waiter?.queue ?? queue == queue {
                        state.waiters[line] = (
                            queue, waiter?.since ?? now, now + HoldLimits.queueTurnLifetime.milliseconds
                        )
                    }
                    return .full
                }
            }
            if waiter?.queue == queue { state.waiters[line] = nil }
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
            holdingQueues.came[line] = now
            if let holdingQueue = holdingQueues.byLine[line] { return holdingQueue }
            let made = holdingQueues.made ?? 0
            if holdingQueues.free.isEmpty, made < line.mostHoldingQueues {
                holdingQueues.free = [made]
                holdingQueues.made = made + 1
            }
            let holdingQueue =
                holdingQueues.free.isEmpty ? holdingQueues.byLine.count % made : holdingQueues.free.removeFirst()
            holdingQueues.byLine[line] = holdingQueue
            return holdingQueue
        }
    }

    package func parked(in holdingQueue: Int, _ line: FlowLine, of queue: String, isHeld: Bool) async throws {
        try await holdingQueues(of: queue) { holdingQueues, now in
            let line = holdingQueues.byLine[line] ?? holdingQueue == holdingQueue ? line : .stray(holdingQueue)
            if isHeld { holdingQueues.came[line] = now + HoldLimits.openWhileHeld.milliseconds }
            holdingQueues.free.removeAll { $0 == holdingQueue }
            holdingQueues.byLine[line] = holdingQueue
        }
    }

    package func left(_ holdingQueue: Int, _ line: FlowLine, of queue: String) async throws -> Bool {
        try await holdingQueues(of: queue) { holdingQueues, now in
            guard now - (holdingQueues.came[line] ?? 0) >= HoldLimits.openAfterArrival.milliseconds,
                holdingQueues.byLine[line] == holdingQueue
            else { return false }
            holdingQueues.came[line] = nil
            holdingQueues.byLine[line] = nil
            if !holdingQueues.byLine.values.contains(holdingQueue) { holdingQueues.free.append(holdingQueue) }
            return true
        }
    }

    package func closedHoldingQueues(of queue: String) async throws -> [Int]? {
        try await holdingQueues(of: queue) { holdingQueues, now in
            guard now >= holdingQueues.checkedUntil else { return nil }
            holdingQueues.checkedUntil = now + 4500
            return holdingQueues.free
        }
    }

    package func queuesWithParkedTasks() async throws -> [String] {
        try await perform { state, _ in state.holdingQueues.filter { $0.value.made ?? 0 > 0 }.keys.sorted() }
    }

    package func holdingQueueCounts(of queues: [String]) async throws -> [Int?] {
        try await perform { state, _ in queues.map { state.holdingQueues[$0]?.made } }
    }

    package func open(_ queue: String, holdingQueues count: Int, filled: [Int], hasLostData: Bool) async throws {
        try await perform { state, now in
            if hasLostData { state.quietUntil = now + 4000 }
            var holdingQueues = state.holdingQueues[queue] ?? State.HoldingQueueTable()
            for holdingQueue in filled { holdingQueues.byLine[.stray(holdingQueue)] = holdingQueue }
            holdingQueues.made = holdingQueues.made ?? count
            state.holdingQueues[queue] = holdingQueues
        }
    }

    package func lines(
        of queue: String,
        from cursor: inout Int,
        count: Int
    ) async throws -> [(line: FlowLine, holdingQueue: Int)] {
        cursor = 0
        return try await holdingQueues(of: queue) { holdingQueues, _ in holdingQueues.byLine.map { ($0.key, $0.value) }
        }
    }

    private func holdingQueues<Value: Sendable>(
        of queue: String,
        _ body: (inout State.HoldingQueueTable, _ now: Int) -> Value
    ) async throws -> Value {
        try await perform { state, now in body(&state.holdingQueues[queue, default: State.HoldingQueueTable()], now) }
    }

    package func lock(_ name: String, for owner: String, _ time: Duration) async throws -> Bool {
        try await perform { state, now in
            if let lock = state.locks[name], lock.owner != owner, lock.until > now { return false }
            state.locks[name] = (owner, now + time.milliseconds)
            return true
        }
    }

    package func unlock(_ name: String, of owner: String) async throws {
        try await perform { state, _ in if state.locks[name]?.owner == owner { state.locks[name] = nil } }
    }
}
