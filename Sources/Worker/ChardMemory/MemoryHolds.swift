import ChardClient

/// The state of flow control in memory, under the rules of the Redis scripts. This file has the slots of concurrency
/// limits and the locks. Times are in milliseconds.
package struct MemoryHolds: HoldStore {
    /// A queue that waits for a slot of a limit that it shares with other queues.
    struct Waiter: Sendable {
        let queue: String
        let since: Int
        /// When the wait lapses, unless the queue asks again.
        let until: Int
    }

    struct Lock: Sendable {
        let owner: String
        let until: Int
    }

    package struct State: Sendable {
        /// The pauses and the rules that were set at run time, by their names.
        var entries: [String: String] = [:]
        /// For each line, the tokens that hold its slots, and when each expires.
        var slots: [FlowLine: [String: Int]] = [:]
        /// For each line, the queue that waits for one of its slots.
        var waiters: [FlowLine: Waiter] = [:]
        /// The holding queues, by the name of the queue that they belong to.
        var holdingQueues: [String: HoldingQueueTable] = [:]
        /// From how many lines a key gets no holding queue. Tests lower them.
        package var maxLines = (
            usual: HoldLimits.holdingQueuesOfLimits, withReserve: HoldLimits.holdingQueuesWithReserve
        )
        /// The lines in which slots were freed, for a caller that stands in for the workers.
        var freed: [(line: FlowLine, queue: String)] = []
        /// Until when no slot is given out after a loss of data, so that running tasks can take theirs again.
        var quietUntil = 0
        var throttles: [KeyedLine.Scope: MemoryThrottle] = [:]
        /// For each task, the throttles' scopes that it has paused, and until when.
        var pauses: [String: [KeyedLine.Scope: Int]] = [:]
        /// The turns of model servers and vector stores, by the server's name.
        var turns: [String: MemoryTurns] = [:]
        /// Until when each server counts as busy.
        var busy: [BusyServer: Int] = [:]
        var locks: [String: Lock] = [:]
        /// The claims of unique tasks, by their keys.
        var claims: [String: StoredClaim] = [:]
        /// The bursts of debounced tasks, by their keys.
        var bursts: [String: MemoryBurst] = [:]
        /// For each task ID, the duplicates that wait for that task's result.
        var followers: [String: [String]] = [:]
        /// For each task ID, how the task has ended or which other task it follows.
        var ends: [String: StoredEnd] = [:]
        /// For each queue, the tasks with followers that are checked in case they are lost.
        var followed: [String: OrderedDictionary<FollowedTask, CheckSchedule>] = [:]

        /// Removes a line's expired slots, and returns the number of slots that are still in use.
        mutating func removeExpiredSlots(of line: FlowLine, now: Int) -> Int {
            slots[line] = slots[line]?.filter { $0.value > now }
            return slots[line]?.count ?? 0
        }

        /// Describes everything that still blocks a task.
        package func held(at now: Int) -> [String] {
            var descriptions: [String] = []
            for (line, expiries) in slots where expiries.values.contains(where: { $0 > now }) {
                descriptions.append("slot \(line.text)")
            }
            for (key, stored) in claims where stored.listedUntil > now && stored.isActive {
                descriptions.append("\(stored.claim.state) claim \(key)")
            }
            return descriptions.sorted()
        }
    }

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
        try await perform { state, now in state.takeSlot(request, now: now) }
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
        try await perform { state, now in state.removeExpiredSlots(of: line, now: now) }
    }

    // MARK: Locks

    package func lock(_ name: String, for owner: String, _ time: Duration) async throws -> Bool {
        try await perform { state, now in
            if let lock = state.locks[name], lock.owner != owner, lock.until > now { return false }
            state.locks[name] = Lock(owner: owner, until: now + time.milliseconds)
            return true
        }
    }

    package func unlock(_ name: String, of owner: String) async throws {
        try await perform { state, _ in
            if state.locks[name]?.owner == owner { state.locks[name] = nil }
        }
    }
}

extension MemoryHolds.State {
    /// Gives a request a slot, or renews the one that its token holds.
    fileprivate mutating func takeSlot(_ request: SlotRequest, now: Int) -> SlotAcquisition {
        guard let table = holdingQueues[request.queue], table.isOpen else { return .unknown }

        let line = request.line
        let queue = request.contender ?? request.queue
        let usedSlots = removeExpiredSlots(of: line, now: now)

        let isRenewal = slots[line]?[request.token] != nil
        if !isRenewal {
            if now < quietUntil { return .recovering }
            if !request.isFirst, let holdingQueue = table.byLine[line] { return .behind(holdingQueue) }
            if usedSlots >= request.limit || isTurn(ofOtherThan: queue, in: line, now: now) {
                if request.isFirst { recordWait(of: queue, in: line, now: now) }
                return .full
            }
        }

        if waiter(in: line, now: now)?.queue == queue { waiters[line] = nil }
        slots[line, default: [:]][request.token] = now + HoldLimits.lease.milliseconds
        return .taken
    }

    /// The queue that waits for a slot of the line, unless its wait has lapsed.
    private func waiter(in line: FlowLine, now: Int) -> MemoryHolds.Waiter? {
        guard let waiter = waiters[line], waiter.until > now else { return nil }
        return waiter
    }

    /// Queues that share a limit take turns, so a slot is kept for another queue that has waited long enough.
    private func isTurn(ofOtherThan queue: String, in line: FlowLine, now: Int) -> Bool {
        guard let waiter = waiter(in: line, now: now), waiter.queue != queue else { return false }
        return now - waiter.since >= HoldLimits.queueTurn.milliseconds
    }

    /// Begins or extends a queue's wait for a slot, unless another queue is waiting.
    private mutating func recordWait(of queue: String, in line: FlowLine, now: Int) {
        let current = waiter(in: line, now: now)
        if let current, current.queue != queue { return }

        let until = now + HoldLimits.queueTurnLifetime.milliseconds
        waiters[line] = MemoryHolds.Waiter(queue: queue, since: current?.since ?? now, until: until)
    }
}
