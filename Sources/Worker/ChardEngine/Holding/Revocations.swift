import CeleryProtocol
import ChardIO
import ChardRedis
import ChardServices
import ChardStores
import Logging
import Synchronization

/// The revoked tasks, by id and by stamped header, as every worker knows them.
///
/// They come by broadcast, and by Redis: whoever carries out a revoke also writes it there and tells all workers by
/// Pub/Sub, so that a revoke outlives restarts and reaches workers that were away. Without Redis they live in memory,
/// as Celery's do, and come along with mingle.
///
/// A revocation lasts for `worker.revoke_expires`, and beyond that while it is pending (`RevocationStore+Pending.swift`).
package final class Revocations: Sendable {
    private struct State {
        var ids: RevokedIDs
        var stamps: RevokedStamps
        /// Revoked tasks whose message has not been discarded. They do not expire.
        var pending: RevokedIDs
        /// Revoked tasks that are delayed, and until when they stay revoked, in seconds since 1970.
        var kept: [String: Double] = [:]
        /// How many of those there were after the last cleanup.
        var keptCount = 0
        var following: Task<Void, Never>?
        var isRead = false

        func contains(_ id: String) -> Bool { ids.contains(id) || pending.contains(id) || kept[id] != nil }
    }

    private let state: Mutex<State>
    /// Whether anything is revoked at all: what a task pays while nothing is.
    private let hasAny = Atomic<Bool>(false)
    private let configuredStore: RevocationStore?
    private let running: RunningTasks
    private let logger: Logger

    /// - Parameters:
    ///   - results: The Redis in which revocations are kept; nil: in memory only.
    ///   - running: The tasks under way, whose stored state a revoke leaves alone.
    init(_ settings: WorkerSettings, results: RedisResults?, running: RunningTasks, logger: Logger) {
        let lifetime = settings.revokeExpires.secondsValue
        state = Mutex(
            State(
                ids: RevokedIDs(limit: settings.revokesMax, lifetime: lifetime),
                stamps: RevokedStamps(limit: settings.revokesMax),
                pending: RevokedIDs(limit: settings.revokesMax, lifetime: .infinity)
            )
        )
        configuredStore = results.map { RevocationStore($0, limit: settings.revokesMax, lifetime: lifetime) }
        self.running = running
        self.logger = logger
    }

    // MARK: Asking

    /// Nil without Redis.
    var store: RevocationStore? { configuredStore?.results.isDenied == true ? nil : configuredStore }

    var isEmpty: Bool { !hasAny.load(ordering: .relaxed) }

    package func contains(_ id: String) -> Bool {
        guard hasAny.load(ordering: .relaxed) else { return false }
        return state.withLock { $0.contains(id) }
    }

    /// Whether and why a message is revoked: one atomic read while nothing is.
    func revocation(of message: TaskMessage) -> Revocation? {
        guard hasAny.load(ordering: .relaxed) else { return nil }
        let (isRevoked, hasStamps) = state.withLock { ($0.contains(message.id), !$0.stamps.isEmpty) }
        if isRevoked { return .id }
        guard hasStamps, let names = message.stampedHeaders, !names.isEmpty else { return nil }
        return match(names: names, stamps: message.stamps).map(Revocation.stamp)
    }

    /// The first of a message's stamps that is revoked.
    func match(names: [String], stamps: CeleryMap) -> RevokedStamps.Stamp? {
        state.withLock { $0.stamps.match(names: names, stamps: stamps) }
    }

    /// The revoked ids, oldest first: the reply to `revoked`.
    package var snapshot: [String] { ids(includingOlder: true) }

    /// What `hello` exchanges (`celery/worker/control.py`: the ids only, for their times mean nothing on another host).
    /// With Redis, a new worker reads the older ones there.
    package var forNeighbours: [String] { ids(includingOlder: store == nil) }

    private func ids(includingOlder: Bool) -> [String] {
        state.withLock { state in
            state.ids.purge(now: WallClock.seconds)
            let recent = state.ids
            let older = includingOlder ? state.pending.entries.filter { !recent.contains($0.id) } : []
            return (older + recent.entries).map(\.id)
        }
    }

    // MARK: Revoking

    /// Revokes tasks: at once here, and in Redis and at all other workers soon after. Whose tasks have not begun get
    /// the state REVOKED (`celery/worker/control.py`, _revoke). Never blocks.
    package func revoke(_ ids: [String]) {
        let now = WallClock.seconds
        addRevoked(ids.map { RevokedIDs.Entry(id: $0, time: now) })
        guard let store, !ids.isEmpty else { return }
        let runningIDs = Set(running.all.map(\.message.id))
        let waiting = ids.filter { !runningIDs.contains($0) }
        keep("tasks \(ids.prefix(3).joined(separator: ", "))") {
            try await store.save(ids: ids, now: now)
            try await self.keepIfDelayed(ids)
            if store.results.holdsResults { try await store.markRevoked(waiting) }
        }
    }

    /// Revokes all tasks that carry one of these values under one of these stamped headers.
    package func revoke(stamps: [String: [CeleryValue]]) {
        let stamps = stamps.flatMap { header, values in values.map { RevokedStamps.Stamp(header: header, value: $0) } }
        add([], stamps)
        guard let store, !stamps.isEmpty else { return }
        keep("stamped headers") { try await store.save(stamps: stamps, now: WallClock.seconds) }
    }

    /// Takes over what another worker has revoked, as `hello` brings it: a list of ids, or a map by id. What comes with
    /// the ids is ignored, for it is another host's clock (`celery/worker/state.py`, merge_revoked).
    package func merge(_ revoked: CeleryValue?) {
        let now = WallClock.seconds
        let ids: [String] =
            switch revoked {
            case .array(let list): list.compactMap(\.stringValue)
            case .map(let map): Array(map.keys)
            default: []
            }
        addRevoked(ids.filter { !contains($0) }.map { RevokedIDs.Entry(id: $0, time: now) })
    }

    /// Lets these tasks run on this worker again, as `celery.worker.state.revoked.discard` does.
    package func forget(_ ids: [String]) {
        state.withLock { state in
            for id in ids {
                state.ids.remove(id)
                state.pending.remove(id)
                state.kept[id] = nil
            }
        }
    }

    /// Ends the pending revocation of a run that is being discarded or terminated, once its message cannot return.
    package func endPending(after run: TaskRun) {
        let id = run.message.id
        // Every worker has its own copy of a broadcast task.
        guard run.delivery.lane.queue.broadcast == nil, state.withLock({ $0.pending.contains(id) }) else { return }
        run.afterAcknowledgement { [self] isConfirmed in
            guard isConfirmed else { return }
            removePending([id])
            // After a failure, the entry only stays until newer ones displace it.
            try? await store?.noteDiscarded(id)
        }
    }

    private func removePending(_ ids: [String]) {
        state.withLock { state in
            for id in ids { state.pending.remove(id) }
        }
    }

    /// Makes the revocations of delayed tasks last until they are due.
    func keepIfDelayed(_ ids: [String]) async throws {
        guard let store, !ids.isEmpty else { return }
        add(kept: try await store.keepIfDelayed(ids, now: WallClock.seconds))
    }

    private func add(kept: [String: Double]) {
        guard !kept.isEmpty else { return }
        state.withLock { state in
            state.kept.merge(kept, uniquingKeysWith: max)
            guard state.kept.count > 2 * state.keptCount else { return }
            let now = WallClock.seconds
            state.kept = state.kept.filter { $0.value > now }
            state.keptCount = state.kept.count
        }
        hasAny.store(true, ordering: .relaxed)
    }

    /// Adds tasks that have just been revoked.
    private func addRevoked(_ ids: [RevokedIDs.Entry], _ stamps: [RevokedStamps.Stamp] = []) {
        add(ids, stamps, pending: ids.filter { TaskID.isNeverReused($0.id) })
        // As in Celery, only a new revocation makes a running worker forget the expired ones.
        if !ids.isEmpty { state.withLock { $0.ids.purge(now: WallClock.seconds) } }
    }

    private func add(_ ids: [RevokedIDs.Entry], _ stamps: [RevokedStamps.Stamp], pending: [RevokedIDs.Entry] = []) {
        let isEmpty = state.withLock { state in
            for entry in pending { state.pending.insert(entry.id, at: entry.time) }
            for entry in ids { state.ids.insert(entry.id, at: entry.time) }
            for stamp in stamps { state.stamps.insert(stamp) }
            return state.ids.isEmpty && state.stamps.isEmpty && state.kept.isEmpty && state.pending.isEmpty
        }
        hasAny.store(!isEmpty, ordering: .relaxed)
    }

    /// Writes to Redis, for half a minute again and again; the broadcast has reached the workers meanwhile.
    private func keep(_ what: String, _ body: @escaping @Sendable () async throws -> Void) {
        Task { [logger] in
            for attempt in 1...30 {
                do {
                    return try await body()
                } catch  where attempt == 30 {
                    logger.error(
                        "storing the revocation of \(what) in Redis: \(error); it applies only until this worker exits"
                    )
                } catch {
                    try? await Task.sleep(for: .seconds(1))
                }
            }
        }
    }

    // MARK: Following

    /// Reads what was revoked before, and from then on follows what others revoke. Waits for the first answer of Redis
    /// at most `limit`; a Redis that comes later is followed then.
    package func start(within limit: Duration = .seconds(2)) async {
        guard let store else { return }
        await withCheckedContinuation { continuation in
            let once = Once<Void> { continuation.resume() }
            let following = Task {
                await follow(store) {
                    self.state.withLock { $0.isRead = true }
                    once.call(())
                }
                once.call(())
            }
            state.withLock { $0.following = following }
            Task {
                try? await Task.sleep(for: limit)
                if !state.withLock({ $0.isRead }) {
                    logger.warning("revoked tasks have not been loaded from Redis yet; starting without them")
                }
                once.call(())
            }
        }
    }

    package func stop() { state.withLock { $0.following }?.cancel() }

    /// Subscribes before it reads, so that no revoke falls between the two.
    private func follow(_ store: RevocationStore, _ isRead: () -> Void) async {
        while !Task.isCancelled, !store.results.isDenied {
            do {
                let format = try await store.announceFormat()
                defer { format?.cancel() }
                let subscription = try await store.subscribe()
                defer { subscription.cancel() }
                try await load(store)
                isRead()
                for await event in subscription.events {
                    switch event {
                    case .message(let bytes):
                        let news = try await store.news(bytes)
                        addRevoked(news.ids, news.stamps)
                        removePending(news.discarded)
                        add(kept: news.kept)
                    case .matched: break
                    case .gap: try await load(store)
                    }
                }
            } catch {
                logger.debug("loading revoked tasks: \(error)")
            }
            try? await Task.sleep(for: .seconds(1))
        }
    }

    private func load(_ store: RevocationStore) async throws {
        let (ids, stamps) = try await store.load(now: WallClock.seconds)
        add(ids, stamps, pending: try await store.loadPending())
        add(kept: try await store.loadKept(now: WallClock.seconds))
    }
}
