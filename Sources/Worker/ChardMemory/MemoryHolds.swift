import ChardClient

/// Slots and holding queues in memory, under the rules of the Redis scripts. Times are milliseconds.
package struct MemoryHolds: HoldStore {
    package struct State: Sendable {
        struct HoldingQueueTable {
            var made: Int?
            var byLine: OrderedDictionary<FlowLine, Int> = [:]
            var free: [Int] = []
            var came: [FlowLine: Int] = [:]
        }

        var entries: [String: String] = [:]
        /// When each token expires.
        var slots: [FlowLine: [String: Int]] = [:]
        /// The last turn of each queue.
        var turns: [FlowLine: [String: Int]] = [:]
        var holdingQueues: [String: HoldingQueueTable] = [:]
        var quietUntil = 0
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

    package func take(
        _ token: String,
        _ line: FlowLine,
        of queue: String,
        limit: Int,
        turn: String?
    ) async throws -> SlotAcquisition {
        try await perform { state, now in
            guard let holdingQueues = state.holdingQueues[queue], holdingQueues.made != nil else { return .unknown }
            let count = state.expire(line, now)
            if state.slots[line]?.removeValue(forKey: turn ?? "") == nil, state.slots[line]?[token] == nil {
                if now < state.quietUntil { return .notNow }
                if count >= limit || turn == nil && holdingQueues.byLine[line] != nil { return .full }
            }
            state.slots[line, default: [:]][token] = now + HoldLimits.lease.milliseconds
            return .taken
        }
    }

    package func keep(_ token: String, _ line: FlowLine) async throws {
        try await perform { state, now in state.slots[line, default: [:]][token] = now + HoldLimits.lease.milliseconds }
    }

    package func free(
        _ token: String,
        _ line: FlowLine,
        of queue: String,
        limit: Int,
        next: String
    ) async throws -> NextInLine {
        try await perform { state, now in
            state.slots[line]?[token] = nil
            let holdingQueue = state.holdingQueues[queue]?.byLine[line]
            var turns = state.turns[line] ?? [:]
            defer { state.turns[line] = turns }
            turns[queue] = holdingQueue == nil ? nil : turns[queue] ?? 0
            guard let first = turns.min(by: { ($0.value, $0.key) < ($1.value, $1.key) })?.key,
                state.expire(line, now) < limit
            else { return .none }
            guard first == queue, let holdingQueue else { return .queue(first) }
            turns[queue] = (turns.values.max() ?? 0) + 1
            state.slots[line, default: [:]][next] = now + HoldLimits.turn.milliseconds
            return .holdingQueue(holdingQueue)
        }
    }

    package func drop(_ token: String, _ line: FlowLine) async throws {
        try await perform { state, _ in state.slots[line]?[token] = nil }
    }

    package func skip(_ queue: String, in line: FlowLine) async throws {
        try await perform { state, _ in state.turns[line]?[queue] = nil }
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
            if holdingQueues.free.isEmpty, made < HoldLimits.holdingQueues {
                (holdingQueues.free, holdingQueues.made) = ([made], made + 1)
            }
            let holdingQueue =
                holdingQueues.free.isEmpty ? holdingQueues.byLine.count % made : holdingQueues.free.removeFirst()
            holdingQueues.byLine[line] = holdingQueue
            return holdingQueue
        }
    }

    package func parked(in holdingQueue: Int, _ line: FlowLine, of queue: String) async throws {
        try await holdingQueues(of: queue) { holdingQueues, _ in
            guard holdingQueues.byLine[line] != holdingQueue else { return }
            holdingQueues.free.removeAll { $0 == holdingQueue }
            holdingQueues.byLine[holdingQueues.byLine[line] == nil ? line : .stray(holdingQueue)] = holdingQueue
        }
    }

    package func left(_ holdingQueue: Int, _ line: FlowLine, of queue: String, token: String) async throws -> Bool {
        try await perform { state, now in
            state.slots[line]?[token] = nil
            guard var holdingQueues = state.holdingQueues[queue], now - (holdingQueues.came[line] ?? 0) >= 1000,
                holdingQueues.byLine[line] == holdingQueue
            else {
                return false
            }
            (holdingQueues.came[line], holdingQueues.byLine[line]) = (nil, nil)
            holdingQueues.free = holdingQueues.free.filter { $0 != holdingQueue } + [holdingQueue]
            state.holdingQueues[queue] = holdingQueues
            return true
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
