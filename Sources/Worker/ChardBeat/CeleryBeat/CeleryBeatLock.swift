import CeleryProtocol
import ChardIO
import ChardServices
import Logging
import Synchronization

/// Decides when Celery's beat may send, and keeps its last runs with the lock.
///
/// Unlike a `LeaderElection`, the holder continues while the lock's server is unavailable, because Celery's beat does
/// not need that server. It stops as soon as it learns that another beat has led.
final class CeleryBeatLock: Sendable {
    /// What a new leader starts from.
    struct Grant: Sendable, Equatable {
        var hasLock: Bool
        var lastRuns: [String: Timestamp] = [:]
        /// Whether another beat may have sent runs that are not in `lastRuns`.
        var isStale = false
    }

    private struct Term {
        /// The lease that writes to the store. It stays the same if the lock expires and is acquired again.
        let writer: LeaderLease
        var lease: LeaderLease
        /// After this time, for example after a freeze, the lock must be asked before anything is sent.
        var permittedUntil: ContinuousClock.Instant
        var isLost = false
    }

    private struct State {
        /// Nil if there is no lock, so that this beat always leads.
        var lock: (any LeaderLock)?
        var store: (any LastRunStore)?
        var term: Term?
        /// The last runs that are not stored yet. Nil stands for an entry that no longer exists.
        var unsaved: [String: Timestamp?] = [:]
        /// Whether the last write has failed. Sends then do not wait for the store.
        var isStoreDown = false
        /// Whether another beat has held the lock since this one last led.
        var hasSeenOther = false
        var problem: String?
    }

    private static let retryInterval = Duration.seconds(1)
    private static let permissionPollInterval = Duration.milliseconds(20)

    private let ttl: Duration
    private let isDenied: @Sendable (any Error) async -> Bool
    private let logger: Logger
    private let clock: any EngineClock
    private let failures: FailureTracker
    private let state: Mutex<State>

    /// - Parameter isDenied: Whether an error means that Redis's ACL does not let this process use the store.
    init(
        lock: (any LeaderLock)?,
        store: (any LastRunStore)?,
        ttl: Duration,
        logger: Logger,
        clock: any EngineClock,
        isDenied: @escaping @Sendable (any Error) async -> Bool
    ) {
        self.ttl = ttl
        self.isDenied = isDenied
        self.logger = logger
        self.clock = clock
        failures = FailureTracker(logger: logger)
        state = Mutex(State(lock: lock, store: store))
    }

    var isLeading: Bool { state.withLock { $0.term?.isLost == false } }

    /// Why the lock or the store cannot be used at present.
    var problem: String? { state.withLock { $0.problem } }

    // MARK: Standby

    /// Waits until this beat leads. Returns nil if the task is cancelled first.
    func acquire() async -> Grant? {
        var hasFailed = false
        while !Task.isCancelled {
            do {
                if hasFailed { try await yieldToHolder() }
                hasFailed = false
                if let grant = try await attempt() { return grant }
            } catch {
                await release()
                if Task.isCancelled { break }
                if await abandonRedis(after: error) { continue }
                hasFailed = true
                note("Cannot acquire the leader lock", error)
            }
            failures.review()
            try? await clock.sleep(for: Self.retryInterval)
        }
        return nil
    }

    /// After an outage, lets the beat that has continued through it acquire the expired lock and store its runs.
    private func yieldToHolder() async throws {
        let (lock, store) = state.withLock { ($0.lock, $0.store) }
        _ = try await lock?.holder()
        _ = try await store?.writer(timeout: storeTimeout)
        state.withLock { $0.problem = nil }
        // The holder may not have reconnected yet, and needs one more renewal after that.
        try await clock.sleep(for: Backoff().longest + ttl)
    }

    private func attempt() async throws -> Grant? {
        let (configured, store) = state.withLock { ($0.lock, $0.store) }
        let lock: any LeaderLock = configured ?? SingleLeaderLock()
        let start = lock.now
        guard case .held(let lease) = try await lock.acquire() else {
            let wasWaiting = state.withLock { exchange(&$0.hasSeenOther, with: true) }
            if !wasWaiting { logger.notice("beat: Another beat is the leader; waiting for its lock") }
            return nil
        }

        state.withLock { $0.term = Term(writer: lease, lease: lease, permittedUntil: start + ttl) }
        var lastRuns = try await store?.takeOver(lease) ?? [:]
        let hasSeenOther = state.withLock { state in
            lastRuns.merge(exchange(&state.unsaved, with: [:]).compactMapValues { $0 }, uniquingKeysWith: max)
            state.isStoreDown = false
            state.problem = nil
            return exchange(&state.hasSeenOther, with: false)
        }
        if configured != nil { logger.notice("beat: Leading, with fencing token \(lease.fence)") }
        return Grant(hasLock: configured != nil, lastRuns: lastRuns, isStale: store == nil && hasSeenOther)
    }

    /// Continues without Redis if its ACL denies Chard's keys, as Celery's beat would. Returns whether it did.
    private func abandonRedis(after error: any Error) async -> Bool {
        guard state.withLock({ $0.store != nil }), await isDenied(error) else { return false }
        let hasLock = state.withLock { state in
            state.store = nil
            if state.lock is RedisLeaderLock { state.lock = nil }
            return state.lock != nil
        }
        let effect = hasLock ? "cannot pass on its last runs" : "runs without a lock, so run only one"
        logger.warning("beat: \(error); this beat \(effect). See docs/security/permissions.md")
        return true
    }

    // MARK: Leading

    /// Renews the lock until another beat has led, or the task is cancelled.
    func keep() async {
        var pause = ttl / 3
        while isLeading, (try? await clock.sleep(for: pause)) != nil {
            let configured = state.withLock { $0.lock }
            let lock: any LeaderLock = configured ?? SingleLeaderLock()
            let start = lock.now
            var isAvailable = true
            do {
                if try await !renew(lock) { return lose() }
            } catch {
                if Task.isCancelled { return }
                isAvailable = false
                note("Cannot renew the leader lock; this beat continues to send", error)
            }

            if await !save() { isAvailable = false }
            // The time counts from the start, because an attempt that spans a freeze fails although the server is up.
            state.withLock { state in
                state.term?.permittedUntil = start + ttl
                if isAvailable { state.problem = nil }
            }
            pause = isAvailable ? ttl / 3 : min(ttl / 3, Self.retryInterval)
            failures.review()
        }
    }

    /// Returns false if another beat holds the lock, or may have held it meanwhile.
    private func renew(_ lock: any LeaderLock) async throws -> Bool {
        guard let held = state.withLock({ $0.term?.lease }) else { return false }
        if let renewed = try await lock.renew(held) {
            state.withLock { $0.term?.lease = renewed }
            return true
        }
        guard case .held(let lease) = try await lock.acquire() else { return false }
        return state.withLock { state in
            state.term?.lease = lease
            // Only the store can tell whether another beat has led in between.
            return state.store != nil
        }
    }

    /// Whether the scheduler may run. It waits while that is unknown.
    func permitsSending() async -> Bool {
        while true {
            let (lock, term) = state.withLock { ($0.lock, $0.term) }
            guard let term, !term.isLost else { return false }
            guard let lock, lock.now >= term.permittedUntil else { return true }
            guard (try? await clock.sleep(for: Self.permissionPollInterval)) != nil else { return false }
        }
    }

    /// Stores last runs, or remembers them until the store is available. Returns false if another beat has led.
    @discardableResult
    func record(_ runs: [String: Timestamp?]) async -> Bool {
        let isStoreDown = state.withLock { state in
            if state.store != nil { state.unsaved.merge(runs) { $1 } }
            return state.isStoreDown
        }
        if !isStoreDown { await save() }
        return isLeading
    }

    /// Writes what is unsaved, and ends the term if another beat has led. Returns false if the store is unavailable.
    @discardableResult
    private func save() async -> Bool {
        let (store, writer) = state.withLock { ($0.store, $0.term?.writer) }
        guard let store, let writer else { return true }
        do {
            if let stored = try await store.writer(timeout: storeTimeout) {
                guard stored == writer.storedForm else { throw BeatError.fenced }
            } else {
                _ = try await store.takeOver(writer)
            }
            while let (entry, time) = state.withLock({ $0.unsaved.first }) {
                try await store.setLastRun(time, of: entry, lease: writer)
                state.withLock { if $0.unsaved[entry] == .some(time) { $0.unsaved.removeValue(forKey: entry) } }
            }
            state.withLock { $0.isStoreDown = false }
        } catch BeatError.fenced {
            lose()
        } catch {
            if Task.isCancelled { return false }
            state.withLock { $0.isStoreDown = true }
            note("Cannot store the last runs; this beat continues to send", error)
            return false
        }
        return true
    }

    /// Ends the term. Call it only when the scheduler has stopped.
    func release() async {
        let (lock, term) = state.withLock { ($0.lock, $0.term.take()) }
        guard let lock, let term else { return }
        // This is not cancelled with the caller, so that the others need not wait for the lease to expire.
        await clock.spawn { await lock.release(term.lease) }.value
    }

    private func lose() {
        let wasLeading = isLeading
        state.withLock { state in
            state.term?.isLost = true
            state.hasSeenOther = true
            state.problem = nil
        }
        if wasLeading { logger.warning("beat: Lost the leader lock; on standby until the lock is acquired again") }
    }

    /// Short enough that the lock is still renewed in time while the store does not respond.
    private var storeTimeout: Duration { ttl / 4 }

    private func note(_ operation: String, _ error: any Error) {
        failures.note("beat: \(operation)", error)
        state.withLock { $0.problem = "\(operation.lowercased()): \(error)" }
    }
}
