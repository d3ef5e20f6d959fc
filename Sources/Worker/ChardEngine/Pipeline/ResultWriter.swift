import CeleryProtocol
import ChardIO
import Synchronization

/// Performs the last steps for runs and rejected messages: stores the state, advances the workflow, and acknowledges or
/// requeues.
final class ResultWriter: EngineComponent {
    let resources: EngineResources
    let context: WorkerContext
    let outbox: Outbox
    private let services: TaskServices
    private let leases: TaskLeases
    private let messages: ResultMessages

    init(_ services: TaskServices, _ leases: TaskLeases) {
        self.services = services
        self.leases = leases
        resources = services.resources
        context = services.context
        outbox = services.outbox
        messages = ResultMessages(rpc: services.rpc, retrier: services.retrier)
    }

    /// Whether a successful run needs nothing but the outbox: it has no duplicates, lease, workflow or reply to send.
    func isBatched(_ report: RunReport, of run: TaskRun) -> Bool {
        run.holds?.isShared != true && run.delivery.hold == nil
            && (report.record != nil || (messages.rpc == nil && !run.message.body.hasEmbed))
    }

    /// Puts the result and the acknowledgement of a run for which `isBatched` is true into the outbox.
    func writeSuccess(_ result: [UInt8], report: RunReport, of run: TaskRun) {
        let item = Outbox.Item(run, SettlementPlan.Answer(run.known.rules.delivery), hasReceipt: !run.ignoresResult)
        if result.isEmpty {
            outbox.append(item)
        } else if hasOnlyItsResult(run) {
            outbox.append(item, success: result, id: run.message.id, now: WallClock.microseconds)
        } else {
            append(services.documents.document(SettlementPlan(report, of: run), run), item, isFirst: isFirst(run))
        }
    }

    /// Stores a run's state before its settlement is complete. A failure is ignored, because `write` stores the state
    /// again.
    func storeEarly(_ plan: SettlementPlan, of run: TaskRun) async {
        guard let document = services.documents.document(plan, run) else { return }
        try? await services.store(document, of: run)
    }

    /// Completes the settlement of a run.
    ///
    /// - Returns: False if the message no longer belongs to this worker.
    func write(_ plan: SettlementPlan, after outcome: Outcome, of run: TaskRun) async -> Bool {
        let isOnlyCopy = run.known.rules.delivery == .atMostOnce
        let isRedelivered = outcome.returnsMessage && (!isOnlyCopy || plan.answer == .requeue)
        if isRedelivered, !outcome.isCrash {
            await pool.runners.uncancelled { await StartCounter(context: self.context).uncount(run) }
        }
        if let hold = run.delivery.hold, !hold.isWaiting { return await leases.settled(hold, run, outcome, plan) }
        if plan.answer == .requeue, restartInPlace(run.delivery) { return true }

        let hasReceipt = (outcome.isSuccess && !run.ignoresResult) || outcome.retryDelay != nil
        let item = Outbox.Item(run, plan.answer, hasReceipt: hasReceipt)
        // A workflow's state is stored long before the batch with the acknowledgement is sent, so its receipt cannot
        // wait for that batch.
        if plan.report != nil, let receipt = item.receipt, let results = services.results {
            await pool.runners.uncancelled { try? await results.addReceipt(receipt) }
        }
        let document = services.documents.document(plan, run)
        return await deliver(
            document,
            under: plan,
            then: item,
            delivery: run.delivery,
            message: run.message,
            isFirst: isFirst(run)
        )
    }

    /// Delivers a state through the workflow, an RPC reply or the outbox, and then puts `item` into the outbox.
    ///
    /// - Returns: False if the message was requeued meanwhile.
    func deliver(
        _ document: ResultDocument?,
        under plan: SettlementPlan,
        then item: Outbox.Item,
        delivery: Delivery,
        message: TaskMessage?,
        isFirst: Bool
    ) async -> Bool {
        let isOnlyCopy = plan.answer == .none
        if let report = plan.report, let message {
            let cause = MessageInHand(delivery: delivery, message: message)
            let isDone = await pool.runners.uncancelled {
                await self.services.workflow.tell(report, of: cause, document: document, isOnlyCopy: isOnlyCopy)
            }
            outbox.append(isDone ? item : item.withdrawn)
            return isDone
        }

        if messages.rpc != nil {
            let isSent = await pool.runners.uncancelled {
                await self.messages.send(document, of: message, delivery, isOnlyCopy: isOnlyCopy)
            }
            guard isSent else {
                outbox.append(item.withdrawn)
                return false
            }
        }
        append(document, item, isFirst: isFirst)
        return true
    }

    /// Puts a partition's message back at the front of this worker's prefetch, because the broker would requeue it
    /// behind the prefetched messages. Returns false if the message must be requeued after all.
    private func restartInPlace(_ delivery: Delivery) -> Bool {
        let lane = delivery.lane
        guard lane.isPartition, delivery.isCurrent else { return false }
        guard !broker.isDraining.load(ordering: .relaxed), !pool.isHeldUp(lane) else { return false }
        // An engine with a single message has no order to keep.
        if let embedding = resources.embedding, embedding.hasOneMessage { return false }

        pool.runners.push(delivery.redelivery, lane: lane.index)
        return true
    }

    /// Whether a success is the first state under its ID, and has no field but the result.
    private func hasOnlyItsResult(_ run: TaskRun) -> Bool {
        let message = run.message
        return message.retries == 0 && !run.isRepeat && !run.ignoresResult && message.group == nil
            && message.parentID == nil && !context.configuration.resultBackend.extended
            && run.state.withLock { $0.children.isEmpty && !$0.hasStoredState }
    }

    /// Whether no earlier state can be stored under the task's ID.
    private func isFirst(_ run: TaskRun) -> Bool {
        run.message.retries == 0 && !run.isRepeat && !run.state.withLock { $0.hasStoredState }
    }

    /// Adds to the outbox, from where the connection's thread stores the document and then acknowledges.
    private func append(_ document: ResultDocument?, _ item: Outbox.Item, isFirst: Bool) {
        guard let document else { return outbox.append(item) }
        outbox.append(item, document: document, isFirst: isFirst, now: WallClock.microseconds)
    }
}
