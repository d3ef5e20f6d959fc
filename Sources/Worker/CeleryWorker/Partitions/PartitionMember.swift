import ChardIO
import ChardRedis
import ChardState
import ChardStores
import Logging
import Synchronization

/// A worker's part in sharing the partitions among the workers that are there.
///
/// At every heartbeat it gives a sign of life in Redis, reads who owns what, shares the partitions anew where workers
/// have come or gone (whoever notices first does it, in one step), and then serves what is its own. The broker's single
/// active consumer is the baton: a new owner may begin to consume at once, and gets nothing until the old one has let
/// go. Without Redis every worker consumes all partitions, and the broker delivers each to one of them.
///
/// While Redis is away everybody keeps what they have.
final class PartitionMember: Sendable {
    private struct State {
        /// From when on silent workers count as dead; nil before its own first sign of life.
        var mayBuryFrom: ContinuousClock.Instant?
        var lastBeat: ContinuousClock.Instant?
        var lastConnected = ContinuousClock.now
        var isRedisAway = false
        /// What the table said last, or was made to say.
        var known: (assignment: PartitionAssignment, version: Int) = (PartitionAssignment(), 0)
        /// The table's mark at the last heartbeat, if only a change of the table can move a partition.
        var settledMark: String?
        var serves: Set<Int>?
        var loop: Task<Void, Never>?
    }

    let settings: PartitionSettings
    let pool: WorkerPool
    let broker: ConsumerHandle
    /// Whether `cancel_consumer` has told it to leave the partitions to others.
    private let isPaused = Atomic<Bool>(false)
    private let name: String
    private let redis: RedisResults?
    private let configuredTable: PartitionTable?
    private var table: PartitionTable? { redis?.isDenied == true ? nil : configuredTable }
    private let logger: Logger
    private let state = Mutex(State())

    /// Nil when the worker consumes no partitions.
    init?(_ site: WorkerContext, _ pool: WorkerPool, _ broker: ConsumerHandle) {
        let configuration = site.configuration
        guard let settings = configuration.catalogue.partitions, configuration.consumesPartitions else { return nil }
        self.settings = settings
        self.pool = pool
        self.broker = broker
        logger = site.logger
        name = site.nodename
        redis = site.celery.store
        configuredTable = redis.map { PartitionTable($0.client, configuration) }
    }

    // MARK: Life

    /// Begins to take part; returns after the first attempt to do so.
    func start() async {
        guard table != nil else {
            logger.warning(
                """
                partitions of \(settings.exchange): cannot balance them without Redis; each partition goes to the \
                first worker that consumes it
                """
            )
            return followSuspension()
        }
        await turn()
        let loop = Task { [settings] in
            while (try? await Task.sleep(for: settings.heartbeat)) != nil { await turn() }
        }
        state.withLock { $0.loop = loop }
    }

    /// Leaves what it owns to the others. Its messages are handed over by the consumer loop.
    func stop() async {
        let loop = state.withLock { state in
            defer { state.loop = nil }
            return state.loop
        }
        loop?.cancel()
        await loop?.value
        await leave()
    }

    /// Leaves the partitions to others, or takes part again (`cancel_consumer`, `add_consumer` with the exchange).
    func pause(_ pauses: Bool) {
        isPaused.store(pauses, ordering: .relaxed)
        followSuspension()
    }

    /// With Redis, the next heartbeat does this.
    func followSuspension() {
        if table == nil { servePartitions(isLeaving ? [] : Set(0..<settings.count)) }
    }

    private var isLeaving: Bool { isPaused.load(ordering: .relaxed) || pool.isSuspended }

    // MARK: A heartbeat

    private func turn() async {
        guard let table else { return }
        if isLeaving {
            if state.withLock({ $0.lastBeat != nil }) { await leave() }
            return serve([])
        }
        guard hasBroker() else { return }
        do {
            for _ in 0..<3 {
                let mark = state.withLock { $0.settledMark.take() }
                let beat = try await table.beat(name, expires: settings.expires, serving: servedPartitions, since: mark)
                beaten()
                guard let view = beat.view else {
                    state.withLock { $0.settledMark = beat.mark }
                    return confirm(state.withLock { $0.serves } ?? [], at: beat.time)
                }
                let (assignment, isFinal) = shared(view)
                if isFinal, assignment == view.assignment { state.withLock { $0.settledMark = beat.mark } }
                var version = view.version
                if assignment != view.assignment {
                    // Somebody else was quicker: look again.
                    guard try await table.assign(assignment, over: view) else { continue }
                    version += 1
                    log(assignment, over: view)
                }
                state.withLock { $0.known = (assignment, version) }
                return confirm(assignment.partitions(of: name), at: beat.time)
            }
        } catch {
            missed(error)
        }
    }

    private func confirm(_ own: Set<Int>, at time: Int) {
        pool.celery.sessionHost.confirm(own, at: time)
        serve(own)
    }

    /// A worker that cannot consume leaves its partitions to others, once that has lasted as long as a silence may.
    private func hasBroker() -> Bool {
        let (now, isConnected) = (ContinuousClock.now, broker.connection.isConnected)
        return state.withLock { state in
            if isConnected { state.lastConnected = now }
            return now - state.lastConnected < settings.expires
        }
    }

    /// The assignment as it should be. Whoever has just come to Redis, or come back to it, calls nobody dead: the
    /// others may have been kept from it as well. A table that has gone back in time, or says something else under the
    /// same version, has lost its data or a part of them; then what was known before holds, so that nothing moves.
    ///
    /// - Returns: With it, whether the same table would give the same assignment later.
    private func shared(_ view: PartitionTable.View) -> (PartitionAssignment, isFinal: Bool) {
        let now = ContinuousClock.now
        let (current, mayBury) = state.withLock { state in
            let (known, version) = state.known
            let isLost = view.version < version || view.version == version && view.assignment != known
            if isLost { state.mayBuryFrom = now + graceAfterOutage }
            return (isLost ? state.known.assignment : view.assignment, state.mayBuryFrom.map { $0 <= now } ?? false)
        }
        let workers = mayBury ? view.members : view.members + current.owners.values
        return (current.balanced(count: settings.count, workers: workers, claims: view.claims), mayBury)
    }

    /// A living worker may find Redis again this much later than others: its client pauses between attempts.
    private var graceAfterOutage: Duration { settings.expires + Backoff().longest }

    private func beaten() {
        let now = ContinuousClock.now
        let isBack = state.withLock { state in
            let isLate = state.lastBeat.map { now - $0 > settings.expires } ?? true
            if state.isRedisAway {
                state.mayBuryFrom = now + graceAfterOutage
            } else if isLate {
                state.mayBuryFrom = now + settings.expires
            }
            state.lastBeat = now
            defer { state.isRedisAway = false }
            return state.isRedisAway
        }
        if isBack { logger.info("partitions of \(settings.exchange): Redis is available again") }
    }

    private func missed(_ error: any Error) {
        guard !Task.isCancelled else { return }
        let isNews = state.withLock { state in
            defer { state.isRedisAway = true }
            return !state.isRedisAway
        }
        guard isNews else { return }
        logger.warning(
            "partitions of \(settings.exchange): \(error); workers keep their current partitions until Redis recovers"
        )
    }

    private func leave() async {
        let canLeave = state.withLock { state in
            state.lastBeat = nil
            state.mayBuryFrom = nil
            state.settledMark = nil
            return !state.isRedisAway
        }
        guard canLeave else { return }
        do {
            try await table?.leave(name)
        } catch {
            logger.warning(
                "leaving the partitions of \(settings.exchange): \(error); other workers will take them over later"
            )
        }
    }

    private func serve(_ partitions: Set<Int>) {
        servePartitions(partitions)
        pool.celery.sessionCache?.retain(partitions: partitions)
        let isNews = state.withLock { state in
            defer { state.serves = partitions }
            return state.serves != partitions
        }
        guard isNews else { return }
        let list = partitions.sorted().map(String.init).joined(separator: ", ")
        logger.info("partitions of \(settings.exchange) on this worker: \(list.isEmpty ? "none" : list)")
    }

    private func log(_ assignment: PartitionAssignment, over view: PartitionTable.View) {
        let moves = assignment.owners.sorted { $0.key < $1.key }.compactMap { partition, owner -> String? in
            let before = view.assignment.owners[partition]
            guard before != owner else { return nil }
            return before.map { "\(partition) from \($0) to \(owner)" } ?? "\(partition) to \(owner)"
        }
        logger.info("partitions of \(settings.exchange) rebalanced: \(moves.joined(separator: "; "))")
    }
}

extension PartitionTable {
    /// The table of the settings' partitions. Their number is part of its name: workers that count otherwise share
    /// others.
    package init(_ client: RedisClient, _ configuration: WorkerConfiguration) {
        let settings = configuration.catalogue.partitions ?? PartitionSettings()
        let prefix = configuration.store.keyPrefix + settings.keyPrefix
        self.init(client: client, prefix: "\(prefix)\(settings.count):", exchange: settings.exchange)
    }
}
