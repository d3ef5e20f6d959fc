import ChardClient

/// The budget of one key, under the rules of the Redis scripts. Times are milliseconds.
struct MemoryThrottle: Sendable {
    private var pausedUntil = 0
    private var refusedUntil = 0
    private var room = (cost: 0, until: 0)
    /// By period.
    private var logs: [Int: [ThrottleCharge]] = [:]

    func throttling(at now: Int) -> Duration? {
        max(pausedUntil, refusedUntil) > now ? .milliseconds(max(0, pausedUntil - now)) : nil
    }

    mutating func pause(for time: Duration?, now: Int) {
        guard let time else {
            pausedUntil = 0
            refusedUntil = 0
            return
        }
        pausedUntil = max(pausedUntil, now + time.milliseconds)
    }

    mutating func charge(_ request: ThrottleRequest, now: Int) -> ThrottleReply {
        let cost = request.cost ?? -1
        let reserved = room.until > now ? room.cost : 0
        var wait = max(0, pausedUntil - now)
        for rate in request.rates {
            let period = rate.period.milliseconds
            let step = Self.step(of: rate)
            let life = period + min(step, ThrottleRequest.longestMargin.milliseconds)
            var log = logs[period] ?? []
            if let refund = request.refund, let index = log.firstIndex(where: { $0.time / step == refund.time / step })
            {
                log[index].cost -= refund.cost
            }
            log.removeAll { $0.cost <= 0 || $0.time + life <= now }
            logs[period] = log
            var excess = log.reduce(min(cost < reserved ? cost + reserved : cost, rate.count) - rate.count) {
                $0 + $1.cost
            }
            for entry in log where excess > 0 {
                excess = excess - entry.cost
                wait = max(wait, entry.time + life - now)
            }
        }
        guard cost < 0 || wait == 0 else {
            refusedUntil = now + wait + ThrottleRequest.patience.milliseconds
            if request.reservesRoom, cost >= reserved { room = (cost, refusedUntil) }
            return .wait(.milliseconds(wait))
        }
        if cost >= reserved { room = (0, 0) }
        for rate in request.rates where cost > 0 {
            var log = logs[rate.period.milliseconds] ?? []
            var step = Self.step(of: rate)
            let earlier = log.last.map { $0.time / step } == now / step ? log.removeLast().cost : 0
            logs[rate.period.milliseconds] = log + [ThrottleCharge(cost: earlier + cost, time: now)]
        }
        return .charged(ThrottleCharge(cost: max(0, cost), time: now))
    }

    private static func step(of rate: Throttle.Rate) -> Int { rate.period.milliseconds / ThrottleRequest.steps }
}

extension MemoryHolds {
    package func charge(_ request: ThrottleRequest) async throws -> ThrottleReply {
        try await throttle(request.scope) { $0.charge(request, now: $1) }
    }

    package func pauseThrottle(_ scope: KeyedLine.Scope, for time: Duration?) async throws {
        try await throttle(scope) { $0.pause(for: time, now: $1) }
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
        try await throttle(scope) { $0.throttling(at: $1) }
    }

    private func throttle<Value: Sendable>(
        _ scope: KeyedLine.Scope,
        _ body: (inout MemoryThrottle, _ now: Int) -> Value
    ) async throws -> Value {
        try await perform { state, now in body(&state.throttles[scope.shared, default: MemoryThrottle()], now) }
    }
}
