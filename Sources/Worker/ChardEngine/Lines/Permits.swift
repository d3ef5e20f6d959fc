import CeleryProtocol
import ChardHTTP
import ChardIO
import Synchronization

/// What has been acquired for one start of a task. The parts that no task uses are returned.
struct Permit: Sendable {
    /// A charge to a throttle, and when it was made.
    struct Budget: Sendable {
        var request: ThrottleRequest
        var charge: ThrottleCharge
        var time: MonotonicTime
    }

    /// The rate limit from which a token was taken.
    var token: RateLimits.Limit?
    var budget: Budget?
    var slot: Holds.Slot?
    var server: CallTurn?
}

/// Acquires and returns permits under the current rules. A permit has a server's turn, a token of the rate limit, a
/// charge to the throttle and a concurrency slot, as far as its line needs them.
struct Permits: Sendable {
    typealias Refusal = Scheduler.Refusal

    /// An older charge is renewed before its task starts, or it would leave the throttle's window too early.
    private static let maxChargeAge = Duration.milliseconds(5)
    /// The longest wait for a pause, which is one day.
    private static let maxPauseMicroseconds: Int64 = 86_400_000_000
    private static let retryDelay = Duration.milliseconds(500)

    let flow: FlowState
    let rates: RateLimits
    let servers: ServerNeeds
    let runners: RunnerPool
    let broker: ConsumerHandle
    let troubles: FailureTracker
    let clock: any EngineClock

    /// Acquires the parts of a permit in order. Returns nil if the permit is complete. After a denial, the caller
    /// returns the parts that were acquired.
    func acquire(_ request: Scheduler.Request, _ permit: inout Permit, in lane: Lane) async -> Refusal? {
        let line = request.key.line
        if case .pause(let id) = line { return remainingTime(ofPause: id).map { .wait(line, $0) } }
        guard let known = line.task.flatMap({ lane.tasks[$0] }) else { return nil }

        if let limit = rates.limit(of: known) {
            if let wait = await rates.take(limit, waitingSince: request.catchesUpFrom) {
                return .wait(.rate(task: limit.task), wait)
            }
            permit.token = limit
        }

        guard line.isPerKey else { return nil }
        let rules = flow.overrides.rules(of: known.task.name, known.rules.flow)
        if let refusal = await charge(request.cost, of: line, rules, &permit) { return refusal }

        guard permit.slot == nil, let slots = line.slots, let limit = rules.concurrency?.limit else { return nil }
        return await takeSlot(of: slots, limit: limit, for: request, &permit, in: lane)
    }

    private func takeSlot(
        of slots: FlowLine,
        limit: Int,
        for request: Scheduler.Request,
        _ permit: inout Permit,
        in lane: Lane
    ) async -> Refusal? {
        var slotRequest = SlotRequest(token: TaskID.make(), line: slots, queue: lane.queue.name, limit: limit)
        // Only the line that has the name of its slots is known to the store.
        slotRequest.isFirst = request.isFirst || request.key.line != slots
        // No other worker can start the messages that wait here, so workers take turns instead of queues.
        if !lane.mayPark { slotRequest.contender = flow.worker }
        return await requestSlot(slotRequest, for: &permit)
    }

    /// The time until a pause ends, or nil if it is over. A pause without an end is lifted by a change of the rules.
    private func remainingTime(ofPause id: String) -> Duration? {
        let now = clock.wallTime
        let overrides = flow.overrides
        guard overrides.holds(pause: id, at: now) else { return nil }
        let end = overrides.pauses.first { $0.id == id }?.until?.microsecondsSince1970 ?? .max
        return .microseconds(min(end, now + Self.maxPauseMicroseconds) - now)
    }

    /// Charges the line's throttle, or corrects the charge.
    ///
    /// - Parameter cost: The task's cost. Nil if its message is still parked.
    /// - Returns: Nil if the permit has the charge that it needs.
    func charge(_ cost: Int?, of line: FlowLine, _ rules: FlowRules, _ permit: inout Permit) async -> Refusal? {
        guard let scope = line.keyed?.throttle, let rule = rules.throttle, let store = flow.store else { return nil }
        // The cost of a parked message is a guess, which is corrected when the message has been fetched.
        let expected = if case .fixed(let fixed) = rule.cost { fixed } else { 1 }
        var request = ThrottleRequest(scope, rule.rates, cost: cost ?? expected)
        // The request reserves room, so that cheaper tasks cannot pass a costly one forever.
        request.reservesRoom = cost != nil

        if let budget = permit.budget, budget.charge.cost == cost, isFresh(budget) { return nil }

        // The old charge is dropped even if the request fails, because it may have been refunded. Refunding it twice
        // could exceed the rate.
        request.refund = permit.budget.take()?.charge
        do {
            switch try await store.charge(request) {
            case .wait(let time): return .wait(.budget(scope), time)
            case .charged(let charge): permit.budget = Permit.Budget(request: request, charge: charge, time: clock.now)
            }
            return nil
        } catch {
            return reportFailure(error)
        }
    }

    private func isFresh(_ budget: Permit.Budget) -> Bool { clock.now < budget.time.advanced(by: Self.maxChargeAge) }

    private func requestSlot(_ request: SlotRequest, for permit: inout Permit) async -> Refusal? {
        guard let store = flow.store else { return nil }
        let start = clock.now
        let known = flow.registeredQueues
        do {
            switch try await store.take(request) {
            case .taken:
                let taken = Holds.Slot.Acquisition(time: start, limit: request.limit)
                permit.slot = Holds.Slot(token: request.token, line: request.line, taken: taken)
                return nil
            case .unknown:
                try await flow.open([request.queue], known: known)
                return await requestSlot(request, for: &permit)
            case .behind(let holdingQueue): return .behind(holdingQueue: holdingQueue)
            case .full: return .full(request.line)
            case .recovering: return .retry(after: Self.retryDelay)
            }
        } catch {
            // The request may have taken effect.
            permit.slot = Holds.Slot(token: request.token, line: request.line)
            return reportFailure(error)
        }
    }

    /// Reports a failed request to the store, and returns a denial that asks again soon.
    private func reportFailure(_ error: any Error) -> Refusal {
        troubles.note("checking whether a task with a limit can start", error)
        return .retry(after: Self.retryDelay)
    }

    // MARK: Returning permits

    func giveBack(_ permit: Permit, in lane: Lane) {
        if let slot = permit.slot { release(slot, in: lane) }
        if let budget = permit.budget { refund(budget) }
        if let token = permit.token { refund(token) }
        permit.server?.end()
    }

    /// Releases a concurrency slot. Call it only once for each slot, because the slot may pass to another task.
    func release(_ slot: Holds.Slot, in lane: Lane) {
        var slot = slot
        if broker.isDraining.load(ordering: .relaxed) { slot.taken = nil }
        runners.send(.released(slot, lane: lane.index))
    }

    private func refund(_ budget: Permit.Budget) {
        let request = ThrottleRequest(budget.request.scope, budget.request.rates, cost: nil, refund: budget.charge)
        broker.inBackground(clock) {
            // If the refund fails, the budget is only lower for one period.
            _ = try? await flow.store?.charge(request)
            runners.send(.refunded(.budget(request.scope)))
        }
    }

    private func refund(_ token: RateLimits.Limit) {
        guard token.scope == .cluster else {
            rates.refund(token)
            runners.send(.refunded(.rate(task: token.task)))
            return
        }
        broker.inBackground(clock) {
            await rates.refundInCluster(token)
            runners.send(.refunded(.rate(task: token.task)))
        }
    }
}
