import ChardIO
import Synchronization

/// Asks the store in which holding queue a line is parked, and remembers the replies briefly.
final class HoldingQueueAssignments: EngineComponent {
    /// A line's holding queue, and when the store was last asked for it.
    struct Assignment {
        let key: LineKey
        let holdingQueue: Int
        let time: MonotonicTime
    }

    private static let timeout = Duration.seconds(2)
    private static let maxCachedAssignments = 10_000
    /// An assignment is used again for this long, which is well within the time that the line stays open.
    private static let cacheTime = HoldLimits.openAfterArrival / 2

    let resources: EngineResources
    private let flow: FlowState
    private let cache = Mutex<[LineKey: Assignment]>([:])

    init(_ resources: EngineResources, _ flow: FlowState) {
        self.resources = resources
        self.flow = flow
    }

    /// Where a line's next messages go: to its own holding queue, or to its overflow queue.
    func destination(of key: LineKey) async throws -> Assignment {
        guard let overflow = key.overflow else { return try await assignment(of: key) }
        let mustOverflow = pool.runners.read { $0.mustOverflow(key) }
        if !mustOverflow, let own = try await assignmentIfFree(of: key, usesReserve: false) { return own }
        return try await assignment(of: overflow)
    }

    /// The line's own holding queue, however many lines there are.
    func assignment(of key: LineKey) async throws -> Assignment {
        if let cached = cached(key) { return cached }
        let now = clock.now
        let holdingQueue = try await request(key) { lines, queue in
            try await lines.holdingQueue(of: key.line, in: queue)
        }
        return remember(Assignment(key: key, holdingQueue: holdingQueue, time: now))
    }

    /// The line's own holding queue, or nil if none is free.
    func assignmentIfFree(of key: LineKey, usesReserve: Bool) async throws -> Assignment? {
        if let cached = cached(key) { return cached }
        let now = clock.now
        let holdingQueue = try await request(key) { lines, queue in
            try await lines.holdingQueueIfFree(of: key.line, in: queue, usesReserve: usesReserve)
        }
        return holdingQueue.map { remember(Assignment(key: key, holdingQueue: $0, time: now)) }
    }

    private func request<Reply: Sendable>(
        _ key: LineKey,
        _ body: @escaping @Sendable (any LineStore, _ queue: String) async throws -> Reply
    ) async throws -> Reply {
        let queue = pool.lanes[key.lane].queue.name
        return try await withTimeout(Self.timeout, "asking for a holding queue", clock: clock) { [flow] in
            try await body(flow.lines, queue)
        }
    }

    private func cached(_ key: LineKey) -> Assignment? {
        guard let assignment = cache.withLock({ $0[key] }) else { return nil }
        return clock.now < assignment.time.advanced(by: Self.cacheTime) ? assignment : nil
    }

    private func remember(_ assignment: Assignment) -> Assignment {
        cache.withLock { cache in
            if cache.count >= Self.maxCachedAssignments { cache = [:] }
            cache[assignment.key] = assignment
        }
        pool.runners.send(.assigned(assignment.key, holdingQueue: assignment.holdingQueue))
        return assignment
    }
}
