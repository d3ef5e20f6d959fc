import CeleryProtocol
import ChardIO
import ChardRedis
import DequeModule
import Logging
import Synchronization

/// The worker's side on the thread that owns its connections.
///
/// Deliveries go from here to the runners in batches; what they have done comes back through the outbox, is stored with
/// one write, and acknowledged when Redis has answered. Nothing here waits for user code, so heartbeats and
/// acknowledgements never do. The order of a turn: read deliveries, send results, answer the broker, look after the
/// runners.
final class ConsumerLoop: ReactorSource {
    typealias Request = ConsumerHandle.Request

    private enum Pace {
        /// How often the outbox is looked at while something is in flight; doubled with each look in vain up to `slow`.
        static let quick: Int64 = 1_000_000
        static let slow: Int64 = 50_000_000
        /// How long work may wait before another runner is added.
        static let relief: Int64 = 4_000_000
        /// How long a message waits for a slot before monitors hear of it.
        static let announcement: Int64 = 25_000_000
    }

    /// Whom the thread calls.
    struct Parts {
        let site: WorkerContext
        let broker: ConsumerHandle
        let setup: ConsumerSetup
        let pool: WorkerPool
        let worn: DeliveryLimitGuard
        let outbox: Outbox
        let records: RunRecords
        let intake: Intake
        let flow: FlowSupervisor
        let screening: Screening
        let prefetchWatch: PrefetchWatch
        let settlement: Settlement
        let events: EventSink
        let troubles: FailureTracker
    }

    let parts: Parts
    let logger: Logger
    let results: RedisResults?
    let session: any BrokerSession
    let redis: (any RedisLink)?
    let acknowledgements: Acknowledgements
    let consumers: ConsumerDriver
    private let recordWriter: RecordWriter?
    /// Since when the broker has been unavailable while it keeps this worker's deliveries.
    var interruption: (start: MonotonicTime, error: BrokerError)?
    var releases = PartitionReleases()
    var absent = AbsentQueues()
    /// Receipts whose removal Redis has not answered yet.
    var removing: [UInt64: [UInt64]] = [:]
    /// Whether Redis was full when it last answered a batch of receipts.
    var areReceiptsRejected = false
    private var storing: [UInt64: Outbox.Batch] = [:]
    /// The tokens of the batches that were sent to a full server's reserve.
    private var usingReserve: Set<UInt64> = []
    /// Bytes of all batches that Redis has not taken yet.
    private var unstored = 0
    /// From how many on, nothing more is consumed whose acknowledgement does not wait for its result.
    private static let mostUnstored = 64 << 20
    /// Batches that Redis refused or lost, in order, to be sent again.
    private var again: Deque<Outbox.Batch> = []
    private var againAt = MonotonicTime.distantFuture
    private var nextToken: UInt64 = 1
    private var nextLook: Int64 = Pace.quick
    private var nextRelief = MonotonicTime(nanoseconds: 0)
    private var nextLimitCheck = MonotonicTime(nanoseconds: 0)
    private var nextAnnouncement = MonotonicTime(nanoseconds: 0)
    var watch = ConsumptionWatch()
    private var autoscale = AutoscaleWatch()
    private(set) var napsUntil = MonotonicTime(nanoseconds: 0)
    private var pacing = ReadPacing()

    init(_ parts: Parts, session: any BrokerSession, redis: (any RedisLink)?) {
        self.parts = parts
        logger = parts.site.logger
        results = parts.site.celery.results
        self.session = session
        self.redis = redis
        acknowledgements = Acknowledgements(parts.pool, parts.broker, parts.records)
        recordWriter = RecordWriter(parts.records, on: redis, acknowledgements)
        consumers = ConsumerDriver(parts.pool, parts.broker, acknowledgements, intake: parts.intake, flow: parts.flow)
        session.delegate = self
        redis?.handler = { [unowned self] reply in stored(reply) }
        redis?.onStateChange = { [logger] state in
            switch state {
            case .starting, .down(.closed): break
            case .ready: logger.info("connected to the result backend")
            case .down(let error):
                logger.error("the result backend is unavailable: \(error); results will be stored when it recovers")
            }
        }
    }

    var interest: ReactorInterest? { session.interest }
    var moreInterests: [ReactorInterest] { session.moreInterests }

    func turn(now: MonotonicTime, ready: ReactorEvents) -> MonotonicTime {
        if now >= napsUntil { parts.outbox.isPaced.store(false, ordering: .relaxed) }
        // First, so that a queue that has yielded has its consumer again before the others fetch.
        var deadline = parts.prefetchWatch.look()
        for request in parts.broker.takeRequests() { carryOut(request) }
        session.connection?.setSharedPrefetch(isClosed: parts.prefetchWatch.isSharedLaneYielding)
        deadline = min(deadline, session.turn(now: now, ready: ready))
        if isDraining, interruption != nil { deadline = min(deadline, giveUpInterruptedSession(now)) }
        let hasSent = send(now)
        if let recordWriter { deadline = min(deadline, recordWriter.turn(at: now)) }
        answer()
        if releases.isBusy { deadline = min(deadline, handOver(now)) }
        deadline = min(deadline, confirmAcknowledgements(now))
        parts.broker.isSettled.store(storing.isEmpty && again.isEmpty, ordering: .releasing)
        parts.broker.isConfirming.store(isConfirming, ordering: .releasing)
        deadline = min(deadline, watch.turn(now, self), autoscale.turn(now, parts.pool), lookForAbsent(now))
        deadline = min(deadline, parts.screening.look())
        deadline = min(deadline, lookAfterRunners(now, isBusy: hasSent || ready.contains(.read)))
        parts.broker.changes.notify()
        return deadline
    }

    func shutDown() {
        session.close()
        parts.broker.hasEnded.store(true, ordering: .releasing)
        parts.broker.changes.notify()
    }

    var isDraining: Bool { consumers.isDraining }
    var unanswered: Int { acknowledgements.unanswered }

    var trackers: [DeliveryTracker] { acknowledgements.trackers }

    // MARK: Results

    /// Sends what the runners have put into the outbox. Returns whether there was anything.
    private func send(_ now: MonotonicTime) -> Bool {
        if now >= againAt { sendAgain() }
        parts.broker.isSettled.store(false, ordering: .releasing)
        guard let batch = parts.outbox.take() else { return false }
        addReceipts(of: batch.ready)
        note(batch.ready)
        recordWriter?.append(at: now)
        guard let redis, !batch.items.isEmpty else {
            redis?.flush()
            parts.outbox.recycle(batch)
            return true
        }
        unstored += batch.commands.count
        watchBacklog()
        store(batch, redis)
        redis.flush()
        return true
    }

    private func store(_ batch: Outbox.Batch, _ redis: any RedisLink, forced: [UInt8]? = nil) {
        let token = takeToken()
        storing[token] = batch
        if forced != nil { usingReserve.insert(token) }
        addReceipts(of: batch.items)
        redis.append(forced ?? batch.commands, replies: batch.replies, token: token)
    }

    func takeToken() -> UInt64 {
        defer { nextToken += 1 }
        return nextToken
    }

    private func stored(_ reply: RedisBatchReply) {
        guard let batch = storing.removeValue(forKey: reply.token) else {
            if recordWriter?.handle(reply) != true { handleReceipts(reply) }
            return
        }
        let hasUsedReserve = !usingReserve.isEmpty && usingReserve.remove(reply.token) != nil
        switch reply.outcome {
        case .lost:
            // Storing twice does no harm, so nothing needs to be known of what arrived.
            retry(batch, after: .zero)
        case .answered where reply.firstError != nil:
            let isFull = results?.client.fullServer.noteRejection(reply.firstError) == true
            if isFull, !hasUsedReserve { return storeInFullServer(batch) }
            if let failure = reply.errors.first {
                let error = RedisDenial(failure, in: batch.commands)?.error ?? failure.error
                parts.troubles.note("storing results", RedisError.server(error))
            }
            retry(batch, after: .seconds(1))
        case .answered where reply.nullCount > 0:
            storeGuarded(batch)
        case .answered:
            isStored(batch)
        }
    }

    private func isStored(_ batch: Outbox.Batch) {
        unstored -= batch.commands.count
        watchBacklog()
        note(batch.items)
        results?.echoes.add(batch.echoes)
        parts.outbox.recycle(batch)
    }

    private func watchBacklog() {
        let hasBacklog =
            unstored > (parts.pool.hasBacklog.load(ordering: .relaxed) ? Self.mostUnstored / 2 : Self.mostUnstored)
        guard parts.pool.hasBacklog.exchange(hasBacklog, ordering: .relaxed) != hasBacklog else { return }
        let lanes = parts.pool.lanes.all.filter(\.hasEarlyAcknowledgements)
        if hasBacklog, !lanes.isEmpty {
            logger.warning(
                """
                \(unstored >> 20) MB of results are waiting for Redis; at_most_once queues are suspended until they \
                are stored
                """
            )
        }
        for lane in lanes { carryOut(.adjust(lane)) }
    }

    /// Something was stored already under an id of the batch: the script decides which of them stays.
    private func storeGuarded(_ batch: Outbox.Batch) {
        guard let redis, let guarded = results?.commands.guarded(batch.commands) else { return storeUnpacked(batch) }
        var batch = batch
        unstored += guarded.commands.count - batch.commands.count
        batch.commands = guarded.commands
        batch.replies = guarded.replies
        store(batch, redis)
        redis.flush()
    }

    /// Stores the batch in the server's reserve. It keeps its usual commands, which pass once the server has room.
    private func storeInFullServer(_ batch: Outbox.Batch) {
        guard let redis, let results else { return }
        var batch = batch
        if let guarded = results.commands.guarded(batch.commands) {
            unstored += guarded.commands.count - batch.commands.count
            (batch.commands, batch.replies) = guarded
        }
        store(batch, redis, forced: results.client.fullServer.forceEach(batch.commands, .useReserve))
        redis.flush()
    }

    /// A Python worker has compressed what is there, which no script can read.
    private func storeUnpacked(_ batch: Outbox.Batch) {
        let token = takeToken()
        storing[token] = batch
        Task { [results, broker = parts.broker, commands = batch.commands] in
            await results?.storeAsText(before: commands)
            broker.submit(.store(token))
        }
    }

    func storeAgain(_ token: UInt64) {
        if let batch = storing.removeValue(forKey: token) { retry(batch, after: .zero) }
    }

    private func retry(_ batch: Outbox.Batch, after delay: Duration) {
        again.append(batch)
        againAt = min(againAt, MonotonicTime.now.advanced(by: delay))
    }

    private func sendAgain() {
        againAt = .distantFuture
        guard let redis else { return }
        while let batch = again.popFirst() { store(batch, redis) }
        redis.flush()
    }

    // MARK: Answers

    /// Notes what the broker is to hear, at the end of this turn.
    private func note(_ items: [Outbox.Item]) {
        let items = releases.isBusy ? items.map(settingAsideIfRequeued) : items
        guard !items.isEmpty, let error = acknowledgements.add(items, on: session.connection) else { return }
        session.lose(error)
    }

    private func answer() {
        guard let connection = session.connection else { return }
        do throws(BrokerError) {
            try acknowledgements.flush(on: connection)
        } catch {
            session.lose(error)
        }
    }

    // MARK: Runners

    private func lookAfterRunners(_ now: MonotonicTime, isBusy: Bool) -> MonotonicTime {
        let counts = parts.pool.runners.counts
        guard counts.running > 0 || counts.waiting > 0 || counts.jobs > 0 || !parts.outbox.isEmpty
            || parts.pool.lentSlots.load(ordering: .relaxed) > 0
        else {
            nextLook = Pace.quick
            // A body that was given up may still hold its thread, and what goes on later would wait behind it.
            return counts.active == 0 ? againAt : min(againAt, now.advanced(byNanoseconds: Pace.slow))
        }
        nextLook = isBusy ? Pace.quick : min(nextLook * 2, Pace.slow)
        var deadline = min(againAt, now.advanced(byNanoseconds: nextLook))
        // While no runner is at work, the messages wait for a limit and not for a thread.
        if counts.jobs > 0 || counts.waiting > 0 && counts.running + counts.active > 0 {
            if now >= nextRelief {
                parts.pool.runners.relieve()
                nextRelief = now.advanced(byNanoseconds: Pace.relief)
            }
            deadline = min(deadline, nextRelief)
        }
        if counts.waiting > 0, parts.events.isEnabled {
            if now >= nextAnnouncement {
                parts.intake.announceWaiting()
                nextAnnouncement = now.advanced(byNanoseconds: Pace.announcement)
            }
            deadline = min(deadline, nextAnnouncement)
        }
        if now >= nextLimitCheck {
            parts.settlement.checkTimeLimits(now)
            nextLimitCheck = now.advanced(byNanoseconds: Pace.slow)
        }
        return deadline
    }

    /// Leaves the sockets alone for as long as ``ReadPacing`` says.
    func nap(after batch: DeliveryBatch) {
        let (now, count) = (MonotonicTime.now, batch.deliveries.count)
        let pause = pacing.pause(afterBatchOf: count, held: unanswered, prefetch: parts.pool.prefetch, now: now)
        guard pause > 0, !isDraining, !awaitsStarts else { return }
        napsUntil = now.advanced(byNanoseconds: pause)
        parts.outbox.isPaced.store(true, ordering: .relaxed)
    }

    /// Whether tasks wait for this thread before they start, so that a pause would leave their slots idle.
    private var awaitsStarts: Bool {
        parts.records.store != nil && parts.pool.lanes.all.contains(where: \.hasEarlyAcknowledgements)
    }
}
