import ChardIO
import Logging
import Synchronization

/// The tokens of tasks whose rate is limited. A task without one waits in a line.
package final class RateLimits: Sendable {
    struct Limit: Sendable, Hashable {
        var task: String
        var rate: RateLimit
        var scope: RateLimitScope
    }

    private struct State {
        /// What control commands have said; `off` for no limit.
        var overrides: [String: OptionalSetting<RateLimit>] = [:]
        var ledgers: [String: RateLedger] = [:]
        var isRedisAway = false
    }

    private let state = Mutex(State())
    private let hasOverrides = Atomic<Bool>(false)
    private let cluster: ClusterRate?
    private let logger: Logger
    private let clock: any EngineClock

    /// - Parameter results: The Redis of limits with scope cluster; without one they hold for each worker.
    init(results: RedisResults?, logger: Logger, clock: any EngineClock = SystemClock()) {
        self.clock = clock
        cluster = results.map(ClusterRate.init)
        self.logger = logger
    }

    // MARK: Limits

    /// The limit of a task, if it has one. Costs nothing to speak of for one without.
    func limit(of known: KnownTask) -> Limit? {
        guard known.rules.rateLimit != nil || hasOverrides.load(ordering: .relaxed) else { return nil }
        guard let rate = rate(of: known.task.name, configured: known.rules.rateLimit) else { return nil }
        return Limit(task: known.task.name, rate: rate, scope: known.rules.rateLimitScope)
    }

    /// Whether a task of these lanes has a limit, or may have got one while the worker runs.
    func mayApply(in lanes: [Lane]) -> Bool {
        hasOverrides.load(ordering: .relaxed) || lanes.contains(where: \.hasRateLimits)
    }

    /// What holds for a task now.
    ///
    /// - Parameter configured: What its own options and queues.yaml say.
    package func rate(of task: String, configured: RateLimit?) -> RateLimit? {
        switch state.withLock({ $0.overrides[task] }) {
        case .on(let rate): rate
        case .off: nil
        case nil: configured
        }
    }

    /// Changes a task's limit from now on, until the worker ends; nil for no limit.
    func set(task: String, rateLimit: RateLimit?) {
        state.withLock { state in
            state.overrides[task] = rateLimit.map { .on($0) } ?? .off
            state.ledgers[task] = nil
        }
        hasOverrides.store(true, ordering: .relaxed)
    }

    /// The limit of a task is again what its own options and queues.yaml say.
    package func reset(task: String) {
        state.withLock { state in
            state.overrides[task] = nil
            state.ledgers[task] = nil
        }
    }

    // MARK: Tokens

    /// Takes a token, or returns the time until there is one.
    ///
    /// - Parameter since: Since when a task has been waiting for it.
    func take(_ limit: Limit, waitingSince since: MonotonicTime? = nil) async -> Duration? {
        let now = clock.now
        if limit.scope == .cluster, let cluster = cluster(for: limit) {
            do {
                let waited = now.nanoseconds(since: min(since ?? now, now))
                let wait = try await cluster.take(limit.task, interval: limit.rate.interval, waited: waited)
                state.withLock { $0.isRedisAway = false }
                return wait.map { .nanoseconds($0) }
            } catch {
                warnOnce("checking the rate limit of \(limit.task): \(error)")
            }
        }
        let wait = ledger(of: limit) { $0.take(now: clock.now.nanoseconds, waitingSince: since?.nanoseconds) }
        return wait.map { .nanoseconds($0) }
    }

    /// Gives back the token of a task that did not start.
    func refund(_ limit: Limit) { ledger(of: limit) { $0.refund() } }

    func refundInCluster(_ limit: Limit) async {
        guard let cluster, !state.withLock(\.isRedisAway) else { return refund(limit) }
        try? await cluster.refund(limit.task, interval: limit.rate.interval)
    }

    private func cluster(for limit: Limit) -> ClusterRate? {
        if cluster == nil { warnOnce("\(limit.task) has a cluster-wide rate limit, but Redis is not configured") }
        return cluster
    }

    private func warnOnce(_ what: String) {
        let isNews = state.withLock { state in
            defer { state.isRedisAway = true }
            return !state.isRedisAway
        }
        if isNews { logger.warning("\(what); until Redis is available, cluster-wide rate limits apply per worker") }
    }

    private func ledger<Value>(of limit: Limit, _ body: (inout RateLedger) -> Value) -> Value {
        state.withLock { state in
            var ledger = state.ledgers[limit.task] ?? RateLedger(interval: limit.rate.interval)
            if ledger.interval != limit.rate.interval { ledger = RateLedger(interval: limit.rate.interval) }
            defer { state.ledgers[limit.task] = ledger }
            return body(&ledger)
        }
    }
}
