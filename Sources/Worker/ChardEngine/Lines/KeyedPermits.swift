import ChardIO
import Synchronization

/// Acquires what the tasks of a `KeyedLine` need: a token of their rate limit, their throttle's cost, and a concurrency slot.
///
/// If one of them is refused, the caller gives back the others, so that nothing is wasted.
struct KeyedPermits: EngineComponent {
    /// A charge to a throttle, which no task has used yet.
    struct Budget: Sendable {
        var request: ThrottleRequest
        var charge: ThrottleCharge
        var time: MonotonicTime
    }

    /// The resource that has refused, as `LineWaiters` names it, and for how long.
    struct Obstacle {
        var resource: FlowLine
        var time: Duration
        /// Nobody knows when a slot will be free, so its time is only that until the next check.
        var isSlot = false
    }

    /// An older charge is renewed before its task starts, or it would leave the window too early.
    private static let freshTime = Duration.milliseconds(5)
    /// Slots that are freed in this worker wake their lines earlier.
    private static let slotCheck = Duration.milliseconds(500)

    let resources: EngineResources
    let flow: FlowState
    let slots: FlowSlots
    let rates: RateLimits
    let waiters: LineWaiters

    /// For a call, which does not know its message yet. The gate corrects the cost.
    func acquire(
        _ line: KeyedLine,
        _ turn: Turn,
        in lane: Lane,
        cost: Int?,
        since: MonotonicTime?
    ) async throws -> Obstacle? {
        guard let task = line.task, let known = lane.tasks[task] else { return nil }
        let rules = flow.overrides.rules(of: task, known.rules.flow)
        var expected = 1
        if case .fixed(let cost) = rules.throttle?.cost { expected = cost }
        return try await acquire(
            line,
            turn,
            known,
            rules,
            in: lane,
            cost: cost ?? expected,
            isKnown: cost != nil,
            since: since
        )
    }

    /// Records in the turn what that does not have yet.
    ///
    /// - Parameter isKnown: Whether the cost is that of the line's first message, which cheaper ones must not pass for ever.
    func acquire(
        _ line: KeyedLine,
        _ turn: Turn,
        _ known: KnownTask,
        _ rules: FlowRules,
        in lane: Lane,
        cost: Int,
        isKnown: Bool,
        since: MonotonicTime?
    ) async throws -> Obstacle? {
        if let limit = rates.limit(of: known), turn.state.withLock({ $0.token == nil }) {
            if let wait = await rates.take(limit, waitingSince: since) {
                return Obstacle(resource: .rate(task: limit.task), time: wait)
            }
            turn.state.withLock { $0.token = limit }
        }
        if let scope = line.throttle, let rule = rules.throttle {
            var request = ThrottleRequest(scope, rule.rates, cost: cost)
            request.reservesRoom = isKnown
            if let wait = try await charge(request, turn) { return Obstacle(resource: .budget(scope), time: wait) }
        }
        guard let resource = line.slots, let limit = rules.concurrency?.limit, turn.state.withLock({ $0.slot == nil })
        else {
            return nil
        }
        let before = slots.tokens(of: resource, in: lane)
        let outcome = try await slots.take(resource, in: lane, limit: limit, isFirst: true) { slot in
            turn.state.withLock { $0.slot = slot }
        }
        guard outcome != .taken else { return nil }
        // A slot that was freed meanwhile has found no waiter.
        let isFreed = !before.isSubset(of: slots.tokens(of: resource, in: lane))
        return Obstacle(resource: resource, time: isFreed ? .zero : Self.slotCheck, isSlot: true)
    }

    private func charge(_ request: ThrottleRequest, _ turn: Turn) async throws -> Duration? {
        var (request, earlier) = (request, turn.state.withLock(\.budget))
        if let earlier, earlier.charge.cost == request.cost, clock.now < earlier.time.advanced(by: Self.freshTime) {
            return nil
        }
        // If the request fails, it may have been refunded. Refunding it twice could exceed the rate.
        request.refund = earlier.take()?.charge
        turn.state.withLock { $0.budget = nil }
        switch try await flow.store?.charge(request) {
        case .wait(let time): return time
        case .charged(let charge):
            turn.state.withLock { $0.budget = Budget(request: request, charge: charge, time: clock.now) }
        case nil: break
        }
        return nil
    }

    func refund(_ budget: Budget) {
        let request = ThrottleRequest(budget.request.scope, budget.request.rates, cost: nil, refund: budget.charge)
        broker.inBackground(clock) {
            // Without it, the budget is only lower for one period.
            _ = try? await flow.store?.charge(request)
            waiters.wake(.budget(request.scope), isFreed: true)
        }
    }
}

extension FlowLine {
    fileprivate static func budget(_ scope: KeyedLine.Scope) -> FlowLine {
        var line = KeyedLine()
        line.throttle = scope.shared
        return .keyed(line)
    }
}

extension KeyedLine {
    /// What it may have to share with other lines.
    var resources: [FlowLine] {
        [task.map { .rate(task: $0) }, throttle.map(FlowLine.budget), slots].compactMap(\.self)
    }
}
