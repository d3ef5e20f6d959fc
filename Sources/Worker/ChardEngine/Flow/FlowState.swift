import CeleryProtocol
import ChardIO
import Logging
import Synchronization

/// A worker's view of pauses, rules and lines.
///
/// Without rules or pauses, it costs a task one atomic read.
final class FlowState: Sendable {
    private struct State {
        var overrides = FlowOverrides()
        /// The store's entries from which `overrides` was parsed.
        var texts: [String: String] = [:]
        /// Queues that were registered in Redis. If one is missing later, Redis has lost its data.
        var known: Set<String> = []
        /// The lines whose parked messages this worker is returning to their partition.
        var draining: Set<FlowLine> = []
        /// The registrations that are under way, by queue.
        var opening: [String: Task<Void, any Error>] = [:]
    }

    /// The store of limits, claims and lines. Nil without Redis.
    var store: (any HoldStore)? { redis?.isDenied == true ? nil : holdStore }
    private let holdStore: (any HoldStore)?
    private let redis: RedisResults?
    /// The index of lines in the broker, which is used without Redis.
    let index: BrokerLineIndex
    var lines: any LineStore { store ?? index }
    let holdingQueues: BrokerHoldingQueues
    private let clock: any EngineClock
    private let logger: Logger
    /// A unique ID of this process.
    let worker = TaskID.make()
    private let state = Mutex(State())
    /// Whether any pause or runtime rule is set.
    private let hasOverrides = Atomic<Bool>(false)

    init(_ celery: Celery) {
        holdStore = celery.holdStore
        redis = celery.store
        index = BrokerLineIndex(celery)
        holdingQueues = BrokerHoldingQueues(celery)
        clock = celery.clock
        logger = celery.logger
    }

    /// Whether a rule or a pause may apply to a task.
    func concerns(_ known: KnownTask) -> Bool { known.hasFlowRules || hasOverrides.load(ordering: .relaxed) }

    /// Creates the ``Holds`` of a message. Returns nil if flow control does not apply to it.
    @inline(__always)
    func holds(of delivery: Delivery, _ message: TaskMessage, _ known: KnownTask?) -> Holds? {
        if let known, !concerns(known), !delivery.isTurn { return nil }
        guard store != nil, delivery.lane.queue.broadcast == nil else { return nil }
        let overrides = overrides
        let rules = overrides.rules(of: message.task, known?.rules.flow)
        let hasReservedSlot = delivery.isTurn && message.header(ParkedMessage.turnHeader)?.stringValue != nil
        if rules.isEmpty, overrides.pauses.isEmpty, !hasReservedSlot { return nil }
        return Holds(delivery, message, rules: rules)
    }

    var overrides: FlowOverrides { state.withLock(\.overrides) }

    /// Reloads the pauses and runtime rules. Returns whether they have changed.
    func refresh() async throws -> Bool {
        guard let texts = try await store?.entries(), texts != state.withLock(\.texts) else { return false }
        let overrides = FlowOverrides(texts)
        state.withLock { state in
            state.texts = texts
            state.overrides = overrides
        }
        hasOverrides.store(!overrides.isEmpty, ordering: .relaxed)
        return true
    }

    /// The registered queues. Read it before a request to Redis, whose reply may predate a registration.
    var registeredQueues: Set<String> { state.withLock { $0.known } }

    /// Records that a queue is registered.
    func markRegistered(_ queue: String) { state.withLock { _ = $0.known.insert(queue) } }

    /// Registers queues that the store does not know, because they are new or the store has lost its data.
    ///
    /// - Parameter known: The value of `registeredQueues` before the store was asked.
    func open(_ queues: [String], known: Set<String>) async throws {
        guard !queues.isEmpty else { return }
        let client = holdingQueues.connection()
        defer { client.stop() }
        for queue in queues {
            let wasKnown = known.contains(queue)
            try await opening(queue, wasKnown: wasKnown) { [self] in
                let survey = try await holdingQueues.survey(queue, on: client)
                if !survey.filled.isEmpty {
                    logger.warning("Redis lost its record of the parked tasks of queue \(queue); reading them again")
                }
                try await store?.open(queue, holdingQueues: survey.count, filled: survey.filled, hasLostData: wasKnown)
            }
        }
    }

    /// Runs `work` to register a queue. Concurrent callers share one run.
    ///
    /// - Parameter wasKnown: Whether the queue was registered before the request to Redis. A queue that was registered
    ///   since then needs no work.
    func opening(_ queue: String, wasKnown: Bool, _ work: @escaping @Sendable () async throws -> Void) async throws {
        let task = state.withLock { state -> Task<Void, any Error>? in
            if let task = state.opening[queue] { return task }
            if !wasKnown, state.known.contains(queue) { return nil }
            let new = Task(executorPreference: clock.executor) {
                defer { self.state.withLock { $0.opening[queue] = nil } }
                try await work()
                self.markRegistered(queue)
            }
            state.opening[queue] = new
            return new
        }
        try await task?.value
    }

    /// Asks the broker whether a holding queue exists and has messages.
    func hasMessages(inHoldingQueue number: Int, of queue: String) async throws -> Bool {
        guard let count = try await holdingQueues.count(number, of: queue) else { return false }
        return count > 0
    }

    /// Marks a line as being returned to its partition. Returns false if this worker is already returning it.
    func beginDraining(_ line: FlowLine) -> Bool { state.withLock { $0.draining.insert(line).inserted } }

    func endDraining(_ line: FlowLine) { state.withLock { _ = $0.draining.remove(line) } }
}
