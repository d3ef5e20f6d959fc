import CeleryProtocol
import ChardIO
import Logging
import Synchronization

/// Finds the facts of one run's ``MessageRecord``, in the store or in this worker.
struct RecordReader: EngineComponent {
    /// How long a redelivery waits at most for an earlier delivery's result to be stored.
    private static let maxOutboxWait = Duration.seconds(1)

    private enum StoreReply<Value> {
        case value(Value)
        /// The task must not wait for the store, so it may run again although it has ended.
        case unavailable
        /// The message no longer belongs to this worker.
        case abandoned
    }

    private(set) var record = MessageRecord()
    private let run: TaskRun
    private let runs: Runs
    /// Whether an earlier delivery has ended in this worker, and could not be acknowledged.
    private var isOrphan = false

    var resources: EngineResources { runs.resources }
    private var starts: StartCounter { StartCounter(context: context) }

    init(_ run: TaskRun, _ runs: Runs) {
        self.run = run
        self.runs = runs
    }

    /// Adds a fact to the record. Returns false if the message no longer belongs to this worker.
    mutating func read(_ fact: MessageRecord.Fact) async -> Bool {
        switch fact {
        case .claim:
            run.state.withLock { $0.passed.hasClaimedToken = true }
            record.hasClaim = await resources.tokens.claim(run)
            return true
        case .starts:
            await waitForTwin()
            return await countStart()
        case .receipt:
            return await takeReceipt()
        }
    }

    // MARK: Starts

    /// Waits for an earlier delivery of the message that is still running here after a lost connection.
    private mutating func waitForTwin() async {
        let run = run
        let running = runs.running
        let hadTwin = running.twin(of: run) != nil
        // This delivery may be requeued meanwhile too, and the next one would take another slot.
        await clock.pollRecord(atMost: nil) { _ in running.twin(of: run) == nil || !run.delivery.isCurrent ? () : nil }
        guard run.delivery.isCurrent else { return }

        isOrphan = running.takeOrphan(run)
        guard hadTwin || isOrphan else { return }
        // The earlier delivery's result may not be stored yet, and the count uses another connection than the results.
        outbox.flush()
        await clock.pollRecord(atMost: Self.maxOutboxWait) { [outbox, broker] isOverdue in
            isOverdue || (outbox.isEmpty && broker.isSettled.load(ordering: .acquiring)) ? () : nil
        }
    }

    /// Counts the starts of redelivered messages, not their arrivals: a message that was only prefetched by a worker
    /// that died has not caused the crash.
    private mutating func countStart() async -> Bool {
        let reply = await askStore { [run] results in
            let start = run.state.withLock(\.rare.startToken) ?? TaskID.make()
            run.state.withLock { $0.rare.startToken = start }
            return try await results.countStart(start, of: run.identity)
        }
        let count: StartCount
        switch reply {
        case .abandoned: return false
        case .value(let stored): count = stored
        case .unavailable: count = StartCount(number: await countWithoutStore())
        }

        record.starts = count
        run.state.withLock { $0.starts = count.number }
        starts.forgetAfterAcknowledgement(run)
        return true
    }

    private func countWithoutStore() async -> Int {
        // Counting at the broker is slow, and a restart redelivers every countdown that waited in memory. A Python task
        // that is acknowledged early cannot cause a loop of crashes.
        let rules = run.known.rules
        if celery.resultStore == nil, rules.isPython, rules.delivery == .atMostOnce { return 1 }
        return await starts.countAtBroker(run)
    }

    // MARK: Receipts

    /// Waits while the receipt is recent, because it may belong to an identical message, whose worker is about to
    /// remove it.
    private mutating func takeReceipt() async -> Bool {
        let leavesMark = resources.records.writesReceipt(atStartOf: run)
        // An early receipt may outlast its dead letter's requeue, which only the token tells apart.
        let identity = leavesMark ? run.identity.exact : run.identity
        let reply = await askStore { [clock, isOrphan] results in
            // The mark comes first, so that a worker which is about to start an earlier delivery sees it, or is seen.
            if leavesMark { try await results.addReceipt(Receipt.redeliveryMark(identity.receipt)) }
            // The receipt's age is also measured here, because the other worker's clock may be ahead.
            return try await clock.pollRecord(atMost: isOrphan ? .zero : Receipt.confirmationTime) { isOverdue in
                let age = isOverdue ? .zero : Receipt.confirmationTime
                let receipt = try await results.takeReceipt(of: identity, olderThan: age)
                return receipt == .recent ? nil : receipt == .taken
            }
        }
        switch reply {
        case .abandoned: return false
        case .value(let isTaken):
            record.hasReceipt = isTaken
            run.state.withLock { $0.hasTakenReceipt = isTaken }
        case .unavailable:
            record.hasReceipt = false
            record.starts?.outcome = nil
        }
        return true
    }

    // MARK: The store

    private func askStore<Value: Sendable>(
        _ request: @Sendable (any ResultStore) async throws -> Value
    ) async -> StoreReply<Value> {
        var backoff = Backoff(from: .milliseconds(50), to: .seconds(5))
        while run.delivery.isCurrent {
            guard let results = celery.resultStore else { return .unavailable }
            do {
                return .value(try await starts.unlessStoreIsDown { try await request(results) })
            } catch {
                guard starts.isStoreTheBroker, !ErrorKind(error).needsOperator else {
                    troubles.note("counting task starts", error, isBypassed: true)
                    return .unavailable
                }
                logger.debug("counting starts of \(run.message.id): \(error)")
                await backoff.sleep(clock)
            }
        }
        return .abandoned
    }
}
