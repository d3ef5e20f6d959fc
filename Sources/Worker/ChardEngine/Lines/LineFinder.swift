import ChardIO
import Logging
import Synchronization

/// Finds the lines in which other workers have parked tasks, and keeps open those whose messages this worker holds.
final class LineFinder: EngineComponent {
    private struct State {
        var nextLook = MonotonicTime(nanoseconds: 0)
        var nextEarlyLook = MonotonicTime(nanoseconds: 0)
        /// By lane: the scan cursor, when it last had a line, and when its closed holding queues are searched next.
        var cursors: [Int: Int] = [:]
        var lastLines: [Int: MonotonicTime] = [:]
        var nextSearches: [Int: MonotonicTime] = [:]
        /// Nil until the first look. Without Redis only.
        var hasIndex: Bool?
        var hasDeclaredIndex = false
        var looks = 0
        var starts = 0
        var busyUntil = MonotonicTime(nanoseconds: 0)
    }

    /// A worker that has this many turns waiting needs no more.
    private static let page = 1000
    /// For this long after a sign of work, other workers may be about to park tasks.
    private static let busyTime = Duration.seconds(5)

    let resources: EngineResources
    private let lines: WaitingLines
    private let state = Mutex(State())

    init(_ resources: EngineResources, _ lines: WaitingLines) {
        self.resources = resources
        self.lines = lines
    }

    private var flow: FlowState { lines.permits.flow }
    private var hasLines: Bool { pool.runners.read { !$0.lines.isEmpty } }

    /// Call it once a second.
    func look() async throws {
        let lanes = pool.consumed.filter { $0.queue.broadcast == nil }
        if let store = flow.store { try await look(at: lanes, in: store) } else { try await lookAtIndex(lanes) }
        let looks = state.withLock { state in
            state.looks += 1
            return state.looks
        }
        if looks.isMultiple(of: 3) { try await refreshListing() }
    }

    /// For a lane that starts to consume. Lines may have formed since the last look, or be about to.
    func lookSoon(at lane: Lane) {
        guard lane.hasFlowRules || lane.hasRateLimits else { return }
        let isDue = state.withLock { state in
            state.busyUntil = clock.now.advanced(by: Self.busyTime)
            guard clock.now >= state.nextEarlyLook else { return false }
            (state.nextLook, state.nextEarlyLook) = (clock.now, clock.now.advanced(by: .seconds(1)))
            return true
        }
        // The background loop reports errors.
        if isDue { clock.spawn { try? await self.look() } }
    }

    /// A message that is not acknowledged returns to its holding queue if this worker dies.
    func keepOpen() async throws {
        for (key, holdingQueue) in pool.runners.read(\.linesWithFetched) {
            let queue = pool.lanes[key.lane].queue.name
            try await flow.lines.parked(in: holdingQueue, key.line, of: queue, isHeld: true)
        }
    }

    private func learn(_ line: FlowLine, _ holdingQueue: Int, _ lane: Lane) {
        guard !lane.isPartition else { return PartitionLines(resources, flow).returnIfOpen(line, holdingQueue, lane) }
        let key = LineKey(lane: lane.index, line: line)
        pool.runners.send(.found(key, holdingQueue: holdingQueue, lines.facts(of: lane)))
    }

    // MARK: With Redis

    private func look(at lanes: [Lane], in store: any HoldStore) async throws {
        let known = flow.known
        // Some hosts bill each command, so a worker that parks nothing looks less often while nothing has been parked.
        let isActive = wasBusy(lanes.filter { $0.hasFlowRules || $0.hasRateLimits }) || hasLines
        guard isActive || !flow.overrides.isEmpty || clock.now >= state.withLock(\.nextLook) else { return }
        let counts = try await store.holdingQueueCounts(of: lanes.map(\.queue.name))
        state.withLock { $0.nextLook = clock.now.advanced(by: .seconds(counts.allSatisfy { $0 == 0 } ? 5 : 0)) }
        try await flow.open(zip(lanes, counts).filter { $1 == nil }.map(\.0.queue.name), known: known)
        for (lane, made) in zip(lanes, counts) {
            flow.learn(lane.queue.name)
            guard let made, made > 0 else { continue }
            pool.noteLines(in: lane)
            try await scan(lane, store)
            try await searchClosed(lane, store)
        }
    }

    /// If so, other workers may hold tasks of these lanes, which they are about to park.
    private func wasBusy(_ lanes: [Lane]) -> Bool {
        let loads = lanes.map { pool.runners.load(lane: $0.index) }
        let starts = loads.reduce(0) { $0 + $1.starts }
        return state.withLock { state in
            if exchange(&state.starts, with: starts) != starts || loads.contains(where: { $0.running > 0 }) {
                state.busyUntil = clock.now.advanced(by: Self.busyTime)
            }
            return clock.now < state.busyUntil
        }
    }

    /// A line that cannot move has a running task. So most lines of a page can, however many there are.
    private func scan(_ lane: Lane, _ store: any HoldStore) async throws {
        guard pool.runners.read({ $0.dispatch.turns(lane: lane.index) }) < Self.page else { return }
        var cursor = state.withLock { $0.cursors[lane.index] ?? 0 }
        let found = try await store.lines(of: lane.queue.name, from: &cursor, count: Self.page)
        state.withLock { state in
            state.cursors[lane.index] = cursor
            if !found.isEmpty { state.lastLines[lane.index] = clock.now }
        }
        for (line, holdingQueue) in found { learn(line, holdingQueue, lane) }
    }

    /// A fetched message can return to its holding queue after its line was closed.
    private func searchClosed(_ lane: Lane, _ store: any HoldStore) async throws {
        let now = clock.now
        let queue = lane.queue.name
        let isDue = state.withLock { state in
            guard now >= state.nextSearches[lane.index] ?? now else { return false }
            let isRecent = state.lastLines[lane.index].map { now < $0.advanced(by: .seconds(180)) } ?? true
            state.nextSearches[lane.index] = now.advanced(by: .seconds(isRecent ? 5 : 60))
            state.lastLines[lane.index] = state.lastLines[lane.index] ?? now
            return true
        }
        guard isDue, let closed = try await store.closedHoldingQueues(of: queue), !closed.isEmpty else { return }
        clock.spawn { [self] in
            do {
                for number in closed where try await flow.holdingQueues.count(number, of: queue) ?? 0 > 0 {
                    try await store.parked(in: number, .stray(number), of: queue, isHeld: false)
                }
            } catch {
                troubles.note("searching the holding queues of \(queue)", error, isBypassed: true)
            }
        }
    }

    // MARK: Without Redis

    private func lookAtIndex(_ lanes: [Lane]) async throws {
        let hasLimits = lines.permits.rates.mayApply(in: lanes)
        let (hasIndex, isDeclared, next) = state.withLock { ($0.hasIndex, $0.hasDeclaredIndex, $0.nextLook) }
        guard broker.connection.problem == nil, hasLimits || hasIndex != false,
            hasLines || clock.now >= next
        else { return }
        state.withLock { $0.nextLook = clock.now.advanced(by: .seconds(5)) }
        do {
            // Most workers have no rate limit, and need no connection for this.
            let exists = hasLimits || hasIndex == true ? true : try await flow.index.exists()
            state.withLock { $0.hasIndex = exists }
            guard exists else { return }
            let isThere = try await flow.index.refresh(creating: hasLimits && !isDeclared)
            state.withLock { ($0.hasIndex, $0.hasDeclaredIndex) = (isThere, isThere) }
        } catch let error as BrokerError where error.kind == .denied {
            // Without the permission, no worker of this user parks anything.
            return state.withLock { ($0.hasIndex, $0.nextLook) = (false, clock.now.advanced(by: .seconds(600))) }
        }
        for lane in lanes where !lane.isPartition {
            var cursor = 0
            for (line, number) in flow.index.lines(of: lane.queue.name, from: &cursor, count: .max) {
                pool.noteLines(in: lane)
                let key = LineKey(lane: lane.index, line: line)
                guard pool.runners.read({ $0.lines[key]?.isParked != true }) else { continue }
                if try await flow.holdingQueues.count(number, of: lane.queue.name) ?? 0 > 0 {
                    learn(line, number, lane)
                }
            }
        }
    }

    // MARK: The listing

    private func refreshListing() async throws {
        let listing = lines.listing
        let round = state.withLock(\.looks) / 3
        let keys = listing.lines
        for offset in 0..<min(keys.count, 20) {
            let key = keys[(round * 20 + offset) % keys.count]
            let number = pool.runners.read { $0.lines[key]?.holdingQueue }
            var count = 0
            if let number {
                count = try await flow.holdingQueues.count(number, of: pool.lanes[key.lane].queue.name) ?? 0
            }
            listing.keep(newest: count, of: key)
        }
    }
}
