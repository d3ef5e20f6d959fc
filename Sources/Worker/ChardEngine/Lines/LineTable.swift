import ChardIO
import Synchronization

/// A worker's lines. Every change queues a call if the line may now be able to move.
final class LineTable: Sendable {
    private let lines = Mutex<[LineKey: WaitingLine]>([:])
    private let pool: WorkerPool
    private let count = Atomic(0)
    private let made = Atomic(0)
    private let parkedCount = Atomic(0)
    /// Until then, lines wait in memory, because a holding queue could not be had. In nanoseconds.
    private let parksAgainAt = Atomic<Int64>(.min)

    private let makesCalls: Bool

    /// - Parameter makesCalls: False for an engine that gets a single message.
    init(_ pool: WorkerPool, makesCalls: Bool) { (self.pool, self.makesCalls) = (pool, makesCalls) }

    var isEmpty: Bool { count.load(ordering: .relaxed) == 0 }
    var hasParked: Bool { parkedCount.load(ordering: .relaxed) > 0 }
    var keys: [LineKey] {
        isEmpty ? [] : lines.withLock { $0.map { ($0.value.number, $0.key) } }.sorted { $0.0 < $1.0 }.map(\.1)
    }

    var mayPark: Bool { pool.clock.now.nanoseconds >= parksAgainAt.load(ordering: .relaxed) }

    func stopParking(for time: Duration) {
        parksAgainAt.store(pool.clock.now.advanced(by: time).nanoseconds, ordering: .relaxed)
    }

    /// Nil if this worker does not know the line.
    func read<Value: Sendable>(_ key: LineKey, _ value: (WaitingLine) -> Value) -> Value? {
        isEmpty ? nil : lines.withLock { $0[key].map(value) }
    }

    /// `change` must not call the runner pool.
    @discardableResult
    func update<Value: Sendable>(_ key: LineKey, _ change: (inout WaitingLine) -> Value) -> Value {
        let now = pool.clock.now
        let (value, turn) = lines.withLock { lines in
            var line = lines.removeValue(forKey: key) ?? WaitingLine(number: made.add(1, ordering: .relaxed).newValue)
            let (wasParked, held) = (line.isParked, line.held.count)
            let (value, calls) = (change(&line), makesCalls && line.beginCall(at: now))
            if line.isParked != wasParked { parkedCount.add(wasParked ? -1 : 1, ordering: .relaxed) }
            if line.held.count != held { countHeld(line.held.count - held, in: key) }
            if !line.isUnused(at: now) { lines[key] = line }
            count.store(lines.count, ordering: .relaxed)
            return (value, calls ? Turn(key, line, scale(of: key), at: now) : nil)
        }
        if let turn { pool.runners.push(PriorityDispatch.Entry(call: turn), lane: key.lane) }
        return value
    }

    /// Whether the same task has waited for longer in another lane's window. Celery has one line for all its queues.
    func hasOlderMessage(than key: LineKey) -> Bool {
        let arrival = { (lane: Int) in
            self.read(LineKey(lane: lane, line: key.line)) { $0.held.first?.delivery.receivedAt } ?? nil
        }
        guard let own = arrival(key.lane) else { return false }
        return pool.lanes.all.contains { lane in
            lane.rateLimitedCount.load(ordering: .relaxed) > 0 && arrival(lane.index) ?? own < own
                && pool.runners.running(lane: lane.index) < lane.slots
        }
    }

    private func countHeld(_ change: Int, in key: LineKey) {
        let lane = pool.lanes[key.lane]
        pool.heldCount.add(change, ordering: .relaxed)
        if lane.waitsInWindow(key.line) { lane.rateLimitedCount.add(change, ordering: .relaxed) }
    }

    func scale(of key: LineKey) -> PriorityScale {
        PriorityScale(pool.lanes[key.lane].queue, pool.configuration.broker)
    }
}
