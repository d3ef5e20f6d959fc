import ChardIO
import ChardRedis
import ChardState
import Logging
import Synchronization

/// Makes one run's requests for one document. It uses the cache, applies the partition's fence, and waits while Redis
/// is unavailable.
struct SessionAccess {
    let id: String
    let key: String
    let storage: any DocumentStorage
    private let context: TaskContext
    private let host: SessionHost
    /// Nil unless the task came through the document's partition.
    private let partition: Int?
    /// Nil unless the document is a session that this worker may cache.
    private let cache: (sessions: SessionCache, scope: SessionCache.Scope)?

    init(_ id: String, _ kind: StateKind, _ context: TaskContext) throws {
        let celery = context.services.celery
        self.id = id
        self.context = context
        storage = try celery.stateStorage.documents(kind)
        key = try storage.key(id)
        host = celery.sessionHost
        guard let partition = context.partition, host.fence(ofPartition: partition) != 0,
            celery.configuration.catalogue.partitions?.partition(of: id) == partition
        else {
            self.partition = nil
            cache = nil
            return
        }
        self.partition = partition
        let scope = SessionCache.Scope(partition: partition, epoch: context.run.delivery.epoch)
        let isCached = kind == .session && context.run.delivery.isCurrent
        cache = isCached ? celery.openSessionCache().map { ($0, scope) } : nil
    }

    // MARK: Reading

    func cached() -> StateDocument? {
        guard let cache, let document = cache.sessions.document(id, in: cache.scope) else { return nil }
        host.count(\.hits)
        return document
    }

    /// Reads the document from Redis, and checks whether `write` has been applied to it.
    func load(checking write: TaskWrite.Identity? = nil) async throws -> LoadedDocument {
        let ticket = await ticket()
        let loaded = try await waitingForRedis { _ in try await storage.load(id, checking: write) }
        host.count(\.misses)
        remember(loaded.document, timeToLive: loaded.timeToLive, ticket: ticket)
        return loaded
    }

    func ages(of writes: [TaskWrite.Identity]) async throws -> [Int?] {
        try await waitingForRedis { _ in try await storage.ages(of: writes, to: id) }
    }

    // MARK: Writing

    /// Applies a write.
    ///
    /// - Returns: The document's version, or nil if the document is missing.
    /// - Throws: `exists` or `conflict` if the write's condition does not hold.
    func apply(_ write: TaskWrite) async throws -> Int? {
        switch try await commit(write) {
        case .applied(let version, _), .duplicate(let version): return version
        case .missing, .stale: return nil
        case .refused(let actual):
            guard case .version(let expected) = write.condition else { throw StateError.exists(key: key) }
            throw StateError.conflict(key: key, expected: expected, found: actual)
        }
    }

    /// Sends a write, and updates the cache and the counters with its outcome.
    ///
    /// - Throws: `staleOwner` instead of returning `stale`.
    func commit(_ write: TaskWrite) async throws -> TaskWrite.Outcome {
        let ticket = await ticket()
        var written: (document: StateDocument, timeToLive: Duration?)?
        defer { remember(written?.document, timeToLive: written?.timeToLive, ticket: ticket) }
        let outcome = try await sendFenced(write)
        switch outcome {
        case .applied(let version, let timeToLive):
            host.count(\.writes)
            if case .write(let data) = write.action {
                written = (StateDocument(name: id, version: version, data: data), timeToLive)
            }
        case .duplicate: reportSkippedWrite()
        case .refused, .missing, .stale: break
        }
        return outcome
    }

    /// Counts and logs a write that an earlier delivery has applied.
    func reportSkippedWrite() {
        host.count(\.duplicates)
        context.logger.info("skipped a write to \(key), because this task has already made it")
    }

    /// Sends a write with the partition's fence. The true owner's fence can be behind for one heartbeat, or after
    /// Redis's clock was set back. So a worker that still has the message waits for its next heartbeats before it
    /// throws `staleOwner`.
    private func sendFenced(_ write: TaskWrite) async throws -> TaskWrite.Outcome {
        var write = write
        let clock = context.services.clock
        let settings = context.services.configuration.catalogue.partitions ?? PartitionSettings()
        let retryDelay = settings.heartbeat / 4
        var waited = Duration.zero
        while true {
            if partition != nil, isTakenOver { throw reportTakeover() }
            write.fence = partition.map(host.fence(ofPartition:)) ?? 0
            let outcome = try await waitingForRedis { isResent in
                if isResent, write.identity.delivery == .first { write.identity.delivery = .resent }
                return try await storage.commit(id, write)
            }
            guard case .stale = outcome else { return outcome }
            guard waited < settings.expires, !isTakenOver else { throw reportTakeover() }
            try await clock.sleep(for: retryDelay)
            waited += retryDelay
        }
    }

    /// Whether the broker or the lease has given the message to another worker.
    private var isTakenOver: Bool { context.run.known.rules.delivery != .atMostOnce && !context.run.delivery.isCurrent }

    /// Counts a takeover by another worker, and returns the error to throw.
    private func reportTakeover() -> SharedStateError {
        host.count(\.stale)
        return SharedStateError(
            .staleOwner,
            "cannot use \(key): another worker has taken over the task or its partition"
        )
    }

    // MARK: Redis

    /// Retries a request until Redis is available. Failing the task would lose its update, and a retry would let later
    /// tasks overtake it. Outside a partition there is no order to keep, so an error that needs an operator fails the
    /// task instead of holding its slot.
    private func waitingForRedis<Value>(_ request: (_ isResent: Bool) async throws -> Value) async throws -> Value {
        var backoff = Backoff(from: .milliseconds(100), to: .seconds(5))
        var isResent = false
        while true {
            do {
                return try await request(isResent)
            } catch StateError.redis(_, let error) where shouldWait(after: error) {
                context.services.celery.troubles.note("using a session", error)
            }
            isResent = true
            await backoff.sleep(context.services.clock)
            try context.checkCancellation()
            if isTakenOver { throw reportTakeover() }
        }
    }

    private func shouldWait(after error: RedisError) -> Bool {
        guard error != .cancelled, error != .closed else { return false }
        return partition != nil || !ErrorKind(error).needsOperator
    }

    private func ticket() async -> SessionCache.Ticket? {
        guard let cache else { return nil }
        return await cache.sessions.ticket(id, in: cache.scope)
    }

    /// Caches a document that was read or written. Without a document or a ticket, the cached one is dropped.
    private func remember(_ document: StateDocument?, timeToLive: Duration?, ticket: SessionCache.Ticket?) {
        guard let cache else { return }
        guard let document, let ticket else { return cache.sessions.invalidate(id) }
        cache.sessions.store(document, timeToLive: timeToLive, ticket)
    }
}
