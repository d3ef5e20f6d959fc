import ChardClient

/// The budget of one key of a throttle, under the rules of the Redis scripts. Times are in milliseconds.
struct MemoryThrottle: Sendable {
    /// The part of the budget that cheaper tasks must leave free for a refused task.
    private struct Reservation {
        let cost: Int
        let until: Int
    }

    private var pausedUntil = 0
    /// Until when a task that was refused is expected to ask again.
    private var refusedUntil = 0
    private var reservation: Reservation?
    /// The recent charges, oldest first, by the period of their rate.
    private var logs: [Int: [ThrottleCharge]] = [:]

    /// Returns the rest of the pause, which is zero if tasks only wait for the budget. Returns nil if the key is not
    /// throttled.
    func throttling(at now: Int) -> Duration? {
        guard max(pausedUntil, refusedUntil) > now else { return nil }
        return .milliseconds(max(0, pausedUntil - now))
    }

    /// Pauses the key for at least this time, or resumes it if the time is nil.
    mutating func pause(for time: Duration?, now: Int) {
        guard let time else {
            pausedUntil = 0
            refusedUntil = 0
            return
        }
        pausedUntil = max(pausedUntil, now + time.milliseconds)
    }

    /// Applies a request's refund, and then charges its cost to all rates, or to none.
    mutating func charge(_ request: ThrottleRequest, now: Int) -> ThrottleReply {
        guard let cost = request.cost, cost >= 0 else {
            // A request without a cost only refunds, and is never refused.
            for rate in request.rates { updateLog(of: rate, refund: request.refund, now: now) }
            return .charged(ThrottleCharge(cost: 0, time: now))
        }

        let reserved = reservedCost(at: now)
        let mustLeaveRoom = cost < reserved
        let needed = mustLeaveRoom ? cost + reserved : cost

        var wait = max(0, pausedUntil - now)
        for rate in request.rates {
            updateLog(of: rate, refund: request.refund, now: now)
            wait = max(wait, timeUntilFree(needed, of: rate, now: now))
        }

        guard wait == 0 else {
            refusedUntil = now + wait + ThrottleRequest.retryTimeout.milliseconds
            if request.reservesRoom, !mustLeaveRoom { reservation = Reservation(cost: cost, until: refusedUntil) }
            return .wait(.milliseconds(wait))
        }

        if !mustLeaveRoom { reservation = nil }
        if cost > 0 {
            for rate in request.rates { record(cost, for: rate, now: now) }
        }
        return .charged(ThrottleCharge(cost: cost, time: now))
    }

    private func reservedCost(at now: Int) -> Int {
        guard let reservation, reservation.until > now else { return 0 }
        return reservation.cost
    }

    /// Takes a refund back from a rate's log, and removes the charges that no longer count.
    private mutating func updateLog(of rate: Throttle.Rate, refund: ThrottleCharge?, now: Int) {
        let step = Self.step(of: rate)
        var log = logs[rate.period.milliseconds] ?? []
        if let refund, let index = log.firstIndex(where: { $0.time / step == refund.time / step }) {
            log[index].cost -= refund.cost
        }
        log.removeAll { $0.cost <= 0 || $0.time + Self.chargeLifetime(of: rate) <= now }
        logs[rate.period.milliseconds] = log
    }

    /// Returns how long it takes until enough charges have expired for a cost to fit. A cost above the rate's count
    /// needs the whole budget.
    private func timeUntilFree(_ cost: Int, of rate: Throttle.Rate, now: Int) -> Int {
        let log = logs[rate.period.milliseconds] ?? []
        var excess = log.reduce(min(cost, rate.count) - rate.count) { $0 + $1.cost }
        var wait = 0
        for charge in log where excess > 0 {
            excess -= charge.cost
            wait = max(wait, charge.time + Self.chargeLifetime(of: rate) - now)
        }
        return wait
    }

    /// Appends a charge to a rate's log, and merges it with the last one if both fall into the same step.
    private mutating func record(_ cost: Int, for rate: Throttle.Rate, now: Int) {
        let step = Self.step(of: rate)
        var log = logs[rate.period.milliseconds] ?? []
        var total = cost
        if let last = log.last, last.time / step == now / step {
            total += log.removeLast().cost
        }
        log.append(ThrottleCharge(cost: total, time: now))
        logs[rate.period.milliseconds] = log
    }

    /// The span of time within which charges are recorded as one.
    private static func step(of rate: Throttle.Rate) -> Int { rate.period.milliseconds / ThrottleRequest.steps }

    /// How long a charge counts. It is a little longer than the period, because a task starts a little after its
    /// charge.
    private static func chargeLifetime(of rate: Throttle.Rate) -> Int {
        rate.period.milliseconds + min(step(of: rate), ThrottleRequest.longestMargin.milliseconds)
    }
}

extension MemoryHolds {
    package func charge(_ request: ThrottleRequest) async throws -> ThrottleReply {
        try await throttle(request.scope) { throttle, now in throttle.charge(request, now: now) }
    }

    package func pauseThrottle(_ scope: KeyedLine.Scope, for time: Duration?) async throws {
        try await throttle(scope) { throttle, now in throttle.pause(for: time, now: now) }
    }

    package func notePause(of scope: KeyedLine.Scope, by task: String, for time: Duration) async throws {
        try await perform { state, now in
            let end = max(now + time.milliseconds, state.pauses[task]?[scope] ?? 0)
            state.pauses[task, default: [:]][scope] = end
        }
    }

    package func pausedScopes(by task: String) async throws -> [KeyedLine.Scope] {
        try await perform { state, now in
            let ends = (state.pauses[task] ?? [:]).filter { $0.value > now }
            return ends.keys.sorted { ($0.name, $0.key) < ($1.name, $1.key) }
        }
    }

    package func throttling(of scope: KeyedLine.Scope) async throws -> Duration? {
        try await throttle(scope) { throttle, now in throttle.throttling(at: now) }
    }

    private func throttle<Value: Sendable>(
        _ scope: KeyedLine.Scope,
        _ body: (inout MemoryThrottle, _ now: Int) -> Value
    ) async throws -> Value {
        try await perform { state, now in body(&state.throttles[scope.shared, default: MemoryThrottle()], now) }
    }
}
