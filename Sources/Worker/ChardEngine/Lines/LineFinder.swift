import ChardIO
import Logging
import Synchronization

/// Finds the lines in which other workers have parked tasks, and keeps open those whose messages this worker holds.
final class LineFinder: EngineComponent {
    /// Whether the broker has the index of lines that replaces Redis.
    private enum IndexPresence {
        /// No poll has reached the broker yet.
        case unknown
        case present
        /// The index does not exist, or this worker may not use it.
        case missing
    }

    private struct State {
        var nextPoll = MonotonicTime(nanoseconds: 0)
        /// The earliest time at which `pollEarly` may start another poll.
        var nextEarlyPoll = MonotonicTime(nanoseconds: 0)
        /// The cursor of the store's scan, by queue index.
        var cursors: [Int: Int] = [:]
        /// When a line was last found, by queue index.
        var lastLines: [Int: MonotonicTime] = [:]
        /// When the closed holding queues are searched next, by queue index.
        var nextSearches: [Int: MonotonicTime] = [:]
        var index = IndexPresence.unknown
        var hasDeclaredIndex = false
        var polls = 0
        /// How many tasks the queues with rules had started at the last poll.
        var starts = 0
        var busyUntil = MonotonicTime(nanoseconds: 0)
    }

    /// How many lines one scan reads. A worker that has this many turns waiting needs no more.
    private static let pageSize = 1000
    /// For this long after a sign of work, other workers may be about to park tasks.
    private static let busyTime = Duration.seconds(5)
    /// The time between polls while nothing is parked.
    private static let idleInterval = Duration.seconds(5)
    /// The time between polls after the broker has denied access to the index.
    private static let deniedInterval = Duration.seconds(600)
    /// For this long after a queue had a line, its closed holding queues are searched more often.
    private static let recentLineTime = Duration.seconds(180)
    /// The time between two searches of a queue's closed holding queues, within `recentLineTime` and after it.
    private static let recentSearchInterval = Duration.seconds(5)
    private static let idleSearchInterval = Duration.seconds(60)
    /// The shortest time between two early polls.
    private static let earlyPollInterval = Duration.seconds(1)
    /// The listing of parked tasks is refreshed in every third poll, for 20 lines at a time.
    private static let pollsPerRefresh = 3
    private static let linesPerRefresh = 20

    let resources: EngineResources
    private let lines: WaitingLines
    private let purge: ReadAheadPurge
    private let state = Mutex(State())

    init(_ resources: EngineResources, _ lines: WaitingLines) {
        self.resources = resources
        self.lines = lines
        purge = ReadAheadPurge(resources)
    }

    private var flow: FlowState { lines.permits.flow }
    private var hasLines: Bool { pool.runners.read { !$0.lines.isEmpty } }

    /// Polls the store or the broker for lines. Call it once a second.
    func poll() async throws {
        let lanes = pool.consumed.filter { $0.queue.broadcast == nil }
        if let store = flow.store {
            try await pollStore(store, for: lanes)
            try await purge.check()
        } else {
            try await pollIndex(for: lanes)
        }

        let polls = state.withLock { state in
            state.polls += 1
            return state.polls
        }
        if polls.isMultiple(of: Self.pollsPerRefresh) { try await refreshListing() }
    }

    /// Polls at once when a queue gets a consumer, because lines may have formed since the last poll, or be about to.
    func pollEarly(for lane: Lane) {
        guard lane.hasFlowRules || lane.hasRateLimits else { return }
        let isDue = state.withLock { state in
            state.busyUntil = clock.now.advanced(by: Self.busyTime)
            guard clock.now >= state.nextEarlyPoll else { return false }
            state.nextPoll = clock.now
            state.nextEarlyPoll = clock.now.advanced(by: Self.earlyPollInterval)
            return true
        }
        // The background loop reports errors.
        if isDue { clock.spawn { try? await self.poll() } }
    }

    /// Keeps the lines open whose fetched messages this worker holds. Such a message returns to its holding queue if
    /// this worker dies.
    func keepOpen() async throws {
        for (key, holdingQueue) in pool.runners.read(\.linesWithFetched) {
            let queue = pool.lanes[key.lane].queue.name
            try await flow.lines.parked(in: holdingQueue, key.line, of: queue, isHeld: true)
        }
    }

    /// Passes a line with parked messages to the scheduler. A partition's messages are returned to its queue instead.
    private func report(_ line: FlowLine, parkedIn holdingQueue: Int, of lane: Lane, askedAt: MonotonicTime? = nil) {
        guard !lane.isPartition else { return PartitionLines(resources, flow).returnIfOpen(line, holdingQueue, lane) }
        let key = LineKey(lane: lane.index, line: line)
        pool.runners.send(.found(key, holdingQueue: holdingQueue, lines.facts(of: lane), askedAt: askedAt))
    }

    // MARK: With Redis

    private func pollStore(_ store: any HoldStore, for lanes: [Lane]) async throws {
        let known = flow.registeredQueues
        let wasBusy = updateBusyTime(of: lanes.filter { $0.hasFlowRules || $0.hasRateLimits })
        // Some hosts bill each command, so a worker that parks nothing polls less often while nothing has been parked.
        let isActive = wasBusy || hasLines
        guard isActive || !flow.overrides.isEmpty || clock.now >= state.withLock(\.nextPoll) else { return }

        let counts = try await store.holdingQueueCounts(of: lanes.map(\.queue.name))
        let isIdle = counts.allSatisfy { $0 == 0 }
        state.withLock { $0.nextPoll = clock.now.advanced(by: isIdle ? Self.idleInterval : .zero) }
        let unopened = zip(lanes, counts).compactMap { lane, count in count == nil ? lane.queue.name : nil }
        try await flow.open(unopened, known: known)

        for (lane, count) in zip(lanes, counts) {
            flow.markRegistered(lane.queue.name)
            guard let count, count > 0 else { continue }
            pool.noteLines(in: lane)
            try await scan(lane, in: store)
            try await reopenClosedHoldingQueues(of: lane, in: store)
        }
    }

    /// Records whether these queues are running tasks, and returns whether they have done so lately. If so, other
    /// workers may hold tasks of them, which they are about to park.
    private func updateBusyTime(of lanes: [Lane]) -> Bool {
        let loads = lanes.map { pool.runners.load(lane: $0.index) }
        let starts = loads.reduce(0) { $0 + $1.starts }
        return state.withLock { state in
            if exchange(&state.starts, with: starts) != starts || loads.contains(where: { $0.running > 0 }) {
                state.busyUntil = clock.now.advanced(by: Self.busyTime)
            }
            return clock.now < state.busyUntil
        }
    }

    /// Reads one page of a queue's lines. A line that cannot move has a running task, so most lines of a page can move,
    /// however many there are.
    private func scan(_ lane: Lane, in store: any HoldStore) async throws {
        guard pool.runners.read({ $0.dispatch.turns(lane: lane.index) }) < Self.pageSize else { return }
        var cursor = state.withLock { $0.cursors[lane.index] ?? 0 }
        let askedAt = clock.now
        let page = try await store.lines(of: lane.queue.name, from: &cursor, count: Self.pageSize)
        state.withLock { state in
            state.cursors[lane.index] = cursor
            if !page.isEmpty { state.lastLines[lane.index] = clock.now }
        }
        for (line, holdingQueue) in page { report(line, parkedIn: holdingQueue, of: lane, askedAt: askedAt) }
    }

    /// Reopens the closed holding queues that have messages. A fetched message can return to its holding queue after
    /// its line was closed.
    private func reopenClosedHoldingQueues(of lane: Lane, in store: any HoldStore) async throws {
        guard beginSearchIfDue(of: lane) else { return }
        let queue = lane.queue.name
        let askedAt = clock.now
        guard let closed = try await store.closedHoldingQueues(of: queue), !closed.isEmpty else { return }

        clock.spawn { [self] in
            do {
                for number in closed where try await flow.hasMessages(inHoldingQueue: number, of: queue) {
                    let stray = LineKey(lane: lane.index, line: .stray(number))
                    if pool.runners.read({ $0.wasReassigned(number, from: stray, since: askedAt) }) { continue }
                    try await store.parked(in: number, .stray(number), of: queue, isHeld: false)
                }
            } catch {
                troubles.note("searching the holding queues of \(queue)", error, isBypassed: true)
            }
        }
    }

    /// Returns whether a search of a queue's closed holding queues is due, and if so schedules the one after it.
    private func beginSearchIfDue(of lane: Lane) -> Bool {
        let now = clock.now
        return state.withLock { state in
            if let next = state.nextSearches[lane.index], now < next { return false }
            // A queue counts as having had a line at its first search.
            let lastLine = state.lastLines[lane.index] ?? now
            state.lastLines[lane.index] = lastLine
            let isRecent = now < lastLine.advanced(by: Self.recentLineTime)
            let interval = isRecent ? Self.recentSearchInterval : Self.idleSearchInterval
            state.nextSearches[lane.index] = now.advanced(by: interval)
            return true
        }
    }

    // MARK: Without Redis

    private func pollIndex(for lanes: [Lane]) async throws {
        // A worker that parks nothing reads only an index that an earlier release has left.
        let hasLimits = pool.mayMove && lines.permits.rates.mayApply(in: lanes)
        let (index, isDeclared, nextPoll) = state.withLock { ($0.index, $0.hasDeclaredIndex, $0.nextPoll) }
        guard broker.connection.problem == nil, hasLimits || index != .missing else { return }
        guard hasLines || clock.now >= nextPoll else { return }
        state.withLock { $0.nextPoll = clock.now.advanced(by: Self.idleInterval) }

        do {
            // Most workers have no rate limit, and need no connection to find that there is no index.
            let needsCheck = !hasLimits && index != .present
            if needsCheck, try await !flow.index.exists() { return state.withLock { $0.index = .missing } }
            try await refreshIndex(creating: hasLimits && !isDeclared)
        } catch let error as BrokerError where error.kind == .denied {
            // Without the permission, no worker of this user parks anything.
            state.withLock { state in
                state.index = .missing
                state.nextPoll = clock.now.advanced(by: Self.deniedInterval)
            }
            return
        }

        for lane in lanes where !lane.isPartition { try await readIndex(for: lane) }
    }

    private func refreshIndex(creating: Bool) async throws {
        // If the refresh fails, the next poll tries it again.
        state.withLock { $0.index = .present }
        let isAvailable = try await flow.index.refresh(creating: creating)
        state.withLock { state in
            state.index = isAvailable ? .present : .missing
            state.hasDeclaredIndex = isAvailable
        }
    }

    /// Passes on the indexed lines of a queue that have parked messages, unless the scheduler knows of them.
    private func readIndex(for lane: Lane) async throws {
        var cursor = 0
        for (line, number) in flow.index.lines(of: lane.queue.name, from: &cursor, count: .max) {
            pool.noteLines(in: lane)
            let key = LineKey(lane: lane.index, line: line)
            let isKnown = pool.runners.read { $0.lines[key]?.isParked ?? false }
            guard !isKnown, try await flow.hasMessages(inHoldingQueue: number, of: lane.queue.name) else { continue }
            report(line, parkedIn: number, of: lane)
        }
    }

    // MARK: The listing

    /// Drops the listed tasks that have left their holding queue, for some of the lines in turn.
    private func refreshListing() async throws {
        let listing = lines.listing
        let round = state.withLock(\.polls) / Self.pollsPerRefresh
        let keys = listing.lines
        for offset in 0..<min(keys.count, Self.linesPerRefresh) {
            let key = keys[(round * Self.linesPerRefresh + offset) % keys.count]
            let number = pool.runners.read { $0.lines[key]?.holdingQueue }
            var count = 0
            if let number {
                count = try await flow.holdingQueues.count(number, of: pool.lanes[key.lane].queue.name) ?? 0
            }
            listing.keep(newest: count, of: key)
        }
    }
}
