import CeleryProtocol
import ChardIO
import Logging
import Synchronization

/// What a worker knows of pauses, rules and lines.
///
/// A worker whose tasks have no such rules, and to which nobody has said anything, pays one atomic read for it.
final class FlowState: Sendable {
    private struct State {
        var book = FlowBook()
        var texts: [String: String] = [:]
        /// Queues that Redis has known, so that it can't have forgotten them without having forgotten all.
        var known: Set<String> = []
        /// Where to go on looking at a queue's lines.
        var cursors: [String: Int] = [:]
        var drained: Set<FlowLine> = []
        /// Lines that had no slot a moment ago, until when that is believed.
        var full: [FlowLine: MonotonicTime] = [:]
        /// On their way to a waiting room, and whether somebody brings them there.
        var parking = ParkingOrder<Parking.Message>()
        var isParking = false
        /// Queues that are being opened.
        var opening: [String: Task<Void, any Error>] = [:]

        /// Whether somebody is to bring them there, and nobody does yet.
        mutating func beginParking() -> Bool {
            guard !isParking, parking.hasNext else { return false }
            isParking = true
            return true
        }
    }

    /// Nil without Redis: nobody could agree upon anything.
    let store: (any HoldStore)?
    let rooms: WaitingRooms
    private let clock: any EngineClock
    private let logger: Logger
    /// This process, and no other that ever was.
    let worker = TaskID.make()
    private let state = Mutex(State())
    /// Whether anything was said while workers run.
    private let hasBook = Atomic<Bool>(false)

    init(_ celery: Celery) {
        store = celery.holdStore
        rooms = WaitingRooms(celery)
        (clock, logger) = (celery.clock, celery.logger)
    }

    func concerns(_ known: KnownTask) -> Bool { known.rules.flow != nil || hasBook.load(ordering: .relaxed) }

    /// Nil if flow control does not apply to the message.
    @inline(__always)
    func holds(of delivery: Delivery, _ message: TaskMessage, _ known: KnownTask?) -> Holds? {
        if let known, !concerns(known), !delivery.lane.takesTurns.load(ordering: .relaxed) { return nil }
        guard store != nil, delivery.lane.queue.broadcast == nil else { return nil }
        let book = book
        let rules = book.rules(of: message.task, known?.rules.flow)
        return rules.isEmpty && book.pauses.isEmpty && !delivery.isTurn ? nil : Holds(delivery, message, rules: rules)
    }

    var book: FlowBook { state.withLock(\.book) }

    /// Reads what was said; true when that has changed.
    func refresh() async throws -> Bool {
        guard let texts = try await store?.entries(), texts != state.withLock(\.texts) else { return false }
        let book = FlowBook(texts)
        state.withLock { ($0.texts, $0.book) = (texts, book) }
        hasBook.store(!book.isEmpty, ordering: .relaxed)
        return true
    }

    /// Queues that Redis has known. Read it before asking Redis: an answer may be older than what was learnt meanwhile.
    var known: Set<String> { state.withLock { $0.known } }

    func learn(_ queue: String) { state.withLock { _ = $0.known.insert(queue) } }

    /// How long a line without a slot is not asked for again: whoever waits in it is called when one becomes free.
    private static let fullness = Duration.milliseconds(50)

    func isFull(_ line: FlowLine) -> Bool {
        state.withLock { state in
            guard let end = state.full[line] else { return false }
            if clock.now < end { return true }
            state.full[line] = nil
            return false
        }
    }

    func noteFull(_ line: FlowLine) {
        state.withLock { state in
            if state.full.count >= 10_000 { state.full = [:] }
            state.full[line] = clock.now.advanced(by: Self.fullness)
        }
    }

    /// Keeps a message's place on the way to the waiting rooms, until it is known whether it has to go there.
    func reservePlace() -> Int { state.withLock { $0.parking.reserve() } }

    /// Returns whether the caller has to bring those there who waited for that, and whatever comes meanwhile.
    func releasePlace(_ ticket: Int) -> Bool {
        state.withLock { state in
            state.parking.release(ticket)
            return state.beginParking()
        }
    }

    /// Returns whether the caller has to bring it there, and whatever comes meanwhile.
    func park(_ parking: Parking.Message) -> Bool {
        state.withLock { state in
            state.parking.add(parking, at: parking.delivery.ticket)
            return state.beginParking()
        }
    }

    /// The next of them; none: nobody has to go on.
    func takeParking(_ count: Int) -> [Parking.Message] {
        state.withLock { state in
            let next = state.parking.take(count)
            if next.isEmpty { state.isParking = false }
            return next
        }
    }

    /// Registers a queue that the store does not know, because it is new or the store has lost its data.
    ///
    /// - Parameter known: `known`, from before the store was asked.
    func open(_ queue: String, known: Set<String>) async throws {
        let wasKnown = known.contains(queue)
        try await opening(queue, wasKnown: wasKnown) { [self] in
            let found = try await rooms.survey(queue)
            if !found.filled.isEmpty {
                logger.warning("Redis lost its record of the parked tasks of queue \(queue); requeuing them")
            }
            try await store?.open(queue, rooms: found.count, filled: found.filled, hasForgotten: wasKnown)
        }
    }

    /// Does it once for all who ask for it meanwhile.
    ///
    /// - Parameter wasKnown: Before Redis was asked. If it is known only since then, there is nothing to do.
    func opening(_ queue: String, wasKnown: Bool, _ work: @escaping @Sendable () async throws -> Void) async throws {
        let task = state.withLock { state -> Task<Void, any Error>? in
            if let task = state.opening[queue] { return task }
            if !wasKnown, state.known.contains(queue) { return nil }
            let new = Task(executorPreference: clock.executor) {
                defer { self.state.withLock { $0.opening[queue] = nil } }
                try await work()
                self.learn(queue)
            }
            state.opening[queue] = new
            return new
        }
        try await task?.value
    }

    func cursor(_ queue: String) -> Int { state.withLock { $0.cursors[queue] ?? 0 } }
    func setCursor(_ cursor: Int, _ queue: String) { state.withLock { $0.cursors[queue] = cursor } }

    /// Whether nobody here is emptying the line yet.
    func beginDraining(_ line: FlowLine) -> Bool { state.withLock { $0.drained.insert(line).inserted } }
    func endDraining(_ line: FlowLine) { state.withLock { _ = $0.drained.remove(line) } }
}
