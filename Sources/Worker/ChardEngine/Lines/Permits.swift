import ChardIO
import Synchronization

/// The policies of lines: what the first message of each kind of line needs before it may start.
///
/// A new kind of line needs a case of `FlowLine`, a gate that sends messages there, and a case here.
struct Permits: Sendable {
    enum Decision {
        case granted
        /// Nil if the time is unknown. The line is then called when a slot of it is freed here, and once a second.
        case blocked(Duration?)
        case refused(KeyedPermits.Obstacle)
    }

    /// How many messages of a line may wait in memory, and for how long.
    struct Patience {
        var count: Int
        var time: Duration
    }

    let flow: FlowState
    let table: LineTable
    let slots: FlowSlots
    let rates: RateLimits
    let keyed: KeyedPermits
    let clock: any EngineClock

    /// Records what it acquires in the turn.
    ///
    /// - Parameter since: Since when the line has been waiting.
    func acquire(_ turn: Turn, in lane: Lane, since: MonotonicTime?) async throws -> Decision {
        switch turn.key.line {
        case .stray: return .granted
        case .pause(let id): return flow.overrides.holds(pause: id, at: clock.wallTime) ? .blocked(nil) : .granted
        case .rate(let task, let isDue):
            let due = LineKey(lane: lane.index, line: .rate(task: task, isDue: true))
            if !isDue, table.read(due, \.hasMessages) == true { return .blocked(nil) }
            if lane.waitsInWindow(turn.key.line), let limit = rate(of: task, in: lane),
                table.hasOlderMessage(than: turn.key)
            {
                return .blocked(.nanoseconds(limit.rate.interval / 2))
            }
            return await takeToken(of: task, turn, lane, since)
        case .keyed(let line):
            let cost = line.throttle == nil ? nil : table.read(turn.key) { $0.head?.cost } ?? nil
            return try await keyed.acquire(line, turn, in: lane, cost: cost, since: since).map { .refused($0) }
                ?? .granted
        case .limit(let task, _):
            // Its tasks need both, or they would move between two lines without end.
            if case .blocked(let time) = await takeToken(of: task, turn, lane, since) { return .blocked(time) }
            guard turn.state.withLock({ $0.slot == nil }), let limit = slots.limit(of: turn.key.line, in: lane) else {
                return .granted
            }
            let outcome = try await slots.take(turn.key.line, in: lane, limit: limit, isFirst: true) { slot in
                turn.state.withLock { $0.slot = slot }
            }
            return outcome == .taken ? .granted : .blocked(outcome == .notNow ? .milliseconds(500) : nil)
        }
    }

    func patience(of line: FlowLine, in lane: Lane) -> Patience {
        switch line {
        case .stray, .pause: return Patience(count: 0, time: .zero)
        case .limit, .keyed: return Patience(count: .max, time: .milliseconds(100))
        case .rate(let task, _):
            // What starts within a second is not worth a move.
            let interval = rate(of: task, in: lane)?.rate.interval ?? 1
            return Patience(count: Int(1_000_000_000 / max(1, interval)), time: Celery.holdLimit)
        }
    }

    private func rate(of task: String, in lane: Lane) -> RateLimits.Limit? { lane.tasks[task].flatMap(rates.limit) }

    private func takeToken(of task: String, _ turn: Turn, _ lane: Lane, _ since: MonotonicTime?) async -> Decision {
        guard let limit = rate(of: task, in: lane) else { return .granted }
        if let wait = await rates.take(limit, waitingSince: since) { return .blocked(wait) }
        turn.state.withLock { $0.token = limit }
        return .granted
    }
}
