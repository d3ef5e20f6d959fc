import ChardHTTP
import ChardIO
import OrderedCollections
import Synchronization

/// Bounds the calls in flight to each model server and vector store, over all workers. A call needs a *turn*.
///
/// The worker has one request to the `TurnStore` under way for each server, however many calls wait. Without a store,
/// and while it fails, the worker keeps the bound by itself.
final class ServerTurns: Sendable {
    typealias Claim = TurnQueue.Claim

    /// What a call does if no turn is free.
    enum Waiting: Sendable {
        case never
        case untilCancelled
        /// It waits for this long, and from then on until it is cancelled, unless `isOver` returns true at that time.
        case upTo(Duration, isOver: @Sendable () -> Bool = { true })
    }

    /// The requests to the store about one server.
    private struct Link {
        var isAsking = false
        /// Whether something has changed since the last request was made.
        var isOutdated = false
        var timer: Task<Void, Never>?
    }

    private struct State {
        var queue = TurnQueue()
        var continuations: [Int: CheckedContinuation<String?, Never>] = [:]
        var links: [String: Link] = [:]
        /// Whether the last request to the store has failed.
        var isStoreDown = false
        /// The waits at the last call of `reportWaits`.
        var lastWaits: Set<BusyServer> = []
    }

    private static let requestTimeout = Duration.seconds(2)
    private static let renewalInterval = HoldLimits.lease / 3
    /// Other workers do not report the turns that they free, so a worker asks again after a fifth of its wait, within
    /// these bounds. The call that is queued in the server keeps it busy meanwhile.
    private static let pollIntervals = Duration.milliseconds(5)...Duration.milliseconds(200)

    private let store: @Sendable () -> (any TurnStore)?
    private let worker: String
    private let broker: ConsumerHandle
    private let troubles: FailureTracker
    private let clock: any EngineClock
    private let state = Mutex(State())
    private let lastID = Atomic(0)

    init(
        worker: String,
        broker: ConsumerHandle,
        troubles: FailureTracker,
        clock: any EngineClock,
        store: @escaping @Sendable () -> (any TurnStore)?
    ) {
        self.store = store
        self.worker = worker
        self.broker = broker
        self.troubles = troubles
        self.clock = clock
    }

    /// Returns a turn at one of the servers, or nil if the wait has ended without one.
    func take(_ choice: ServerChoice, _ claim: Claim, waiting: Waiting) async -> CallTurn? {
        let id = lastID.wrappingAdd(1, ordering: .relaxed).newValue
        let mayWait = if case .never = waiting { false } else { true }
        var timer: Task<Void, Never>?
        defer { timer?.cancel() }

        let server: String? = await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                change { state, now in
                    state.continuations[id] = continuation
                    state.queue.add(id, choice, claim, mayWait: mayWait, now: now)
                }
                // An earlier cancellation has found nothing to withdraw.
                if Task.isCancelled { withdraw(id) }
                guard case .upTo(let time, let isOver) = waiting else { return }
                timer = clock.spawn { [self] in
                    if (try? await clock.sleep(for: time)) != nil, isOver() { withdraw(id) }
                }
            }
        } onCancel: {
            withdraw(id)
        }

        guard let server else { return nil }
        return CallTurn(at: server) { [self] in
            change { state, now in state.queue.end(claim, at: server, now: now) }
        }
    }

    /// Records the servers that tasks have waited for at this call and at the last one, for the monitor and the
    /// autoscaler. Call it once a second.
    func reportWaits() async throws {
        let lasting = state.withLock { state in
            let waits = state.queue.waits
            return exchange(&state.lastWaits, with: waits).intersection(waits)
        }
        if !lasting.isEmpty { try await store()?.markBusy(Array(lasting), for: TurnLimits.busyLifetime) }
    }

    private func withdraw(_ id: Int) { change { state, _ in state.queue.withdraw(id) } }

    /// Changes the state, and then resumes the calls and starts the requests that follow from the change.
    private func change(_ body: (inout State, _ now: MonotonicTime) -> Void) {
        let store = store()
        var answers: [(continuation: CheckedContinuation<String?, Never>?, server: String?)] = []
        var unreported: [String] = []
        state.withLock { state in
            let now = clock.now
            body(&state, now)
            while !state.queue.changed.isEmpty {
                let server = state.queue.changed.removeFirst()
                if store == nil || state.isStoreDown { state.queue.grant(.max, at: server, now: now) }
                if !state.queue.hasRoom(server) { state.queue.deny(at: server, now: now) }
                guard store != nil else { continue }
                state.links[server, default: Link()].isOutdated = true
                if !exchange(&state.links[server, default: Link()].isAsking, with: true) { unreported.append(server) }
            }
            for (id, server) in exchange(&state.queue.answers, with: []) {
                answers.append((state.continuations.removeValue(forKey: id), server))
            }
        }
        for (continuation, server) in answers { continuation?.resume(returning: server) }
        guard let store else { return }
        for server in unreported { broker.inBackground(clock) { await self.report(server, to: store) } }
    }

    // MARK: The store

    /// Sends requests about a server until the store is up to date, or has failed.
    private func report(_ server: String, to store: any TurnStore) async {
        var isDone = false
        while !isDone {
            var request = state.withLock { state in
                state.links[server]?.isOutdated = false
                return state.queue.request(for: server, of: worker, now: clock.now)
            }
            // A worker that is shutting down has only its grace period for the tasks that it has started.
            if broker.isDraining.load(ordering: .relaxed) { request.priority = Int(Int32.max) }
            let granted = await send(request, to: store)
            change { state, now in
                // Without the store, all free turns are this worker's.
                state.isStoreDown = granted == nil
                state.queue.grant(granted ?? .max, at: server, now: now)
                let isDenied = granted == 0 && request.wanted > 0
                if isDenied || !state.queue.hasRoom(server) { state.queue.deny(at: server, now: now) }

                let next = state.queue.request(for: server, of: worker, now: now)
                let hasNewCall = state.links[server]?.isOutdated == true
                let hasNextClaim = next.wanted > 0 && granted != 0
                isDone = granted.map { next.held == request.held + $0 && !hasNewCall && !hasNextClaim } ?? true
                guard isDone else { return }
                state.links[server]?.timer?.cancel()
                state.links[server] = Link(timer: timer(before: next))
            }
        }
    }

    /// Returns how many turns the store has granted, or nil if it has failed.
    private func send(_ request: TurnRequest, to store: any TurnStore) async -> Int? {
        do {
            return try await withTimeout(Self.requestTimeout, "asking for a server's turns", clock: clock) {
                try await store.takeTurns(request)
            }
        } catch {
            troubles.note("each worker bounds its own calls to \(request.server)", error, isBypassed: true)
            return nil
        }
    }

    /// Starts the timer for a request that asks again or renews the turns. Returns nil if none is needed.
    private func timer(before request: TurnRequest) -> Task<Void, Never>? {
        guard request.held + request.wanted > 0 else { return nil }
        let poll = min(max(request.waited / 5, Self.pollIntervals.lowerBound), Self.pollIntervals.upperBound)
        let delay = request.wanted > 0 ? poll : Self.renewalInterval
        return clock.spawn { [weak self, clock] in
            guard (try? await clock.sleep(for: delay)) != nil else { return }
            self?.change { state, _ in state.queue.changed.append(request.server) }
        }
    }
}
