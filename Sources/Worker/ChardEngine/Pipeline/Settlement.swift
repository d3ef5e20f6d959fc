import CeleryProtocol
import ChardIO
import Logging
import OrderedCollections
import Synchronization

/// Carries settlement plans out, step by step.
package final class Settlement: WorkerPart {
    package let site: WorkerSite
    private let runs: Runs
    private let runners: RunnerPool
    private let outbox: Outbox
    private let log: RunLog
    private let events: EventSink
    private let services: TaskServices
    private let documents: ResultDocuments
    private let workflow: Workflow
    private let leases: TaskLeases
    private let release: HoldRelease
    private let messages: ResultMessages
    private let postponement: Postponement
    private let deadLetters: DeadLetters
    private let starts: StartCounter
    private let taskRunners: TaskRunners
    private let broker: BrokerSide
    private let observer: Engine.Options?

    init(
        _ site: WorkerSite,
        _ runs: Runs,
        _ runners: RunnerPool,
        outbox: Outbox,
        log: RunLog,
        events: EventSink,
        services: TaskServices,
        workflow: Workflow,
        leases: TaskLeases,
        release: HoldRelease,
        messages: ResultMessages,
        postponement: Postponement,
        deadLetters: DeadLetters,
        starts: StartCounter,
        taskRunners: TaskRunners,
        observer: Engine.Options?
    ) {
        self.observer = observer
        self.taskRunners = taskRunners
        self.site = site
        self.runs = runs
        self.runners = runners
        self.outbox = outbox
        self.log = log
        self.events = events
        self.services = services
        self.workflow = workflow
        self.leases = leases
        self.release = release
        self.messages = messages
        self.postponement = postponement
        self.deadLetters = deadLetters
        self.starts = starts
        documents = services.documents
        broker = services.broker
    }

    var underWay: [TaskRun] { runs.running.all }

    /// The run's code has stopped.
    func settle(_ run: TaskRun, _ report: RunReport) async {
        guard run.claimSettlement() else { return runs.codeStopped(of: run) }
        if !settlePlainly(run, report) { await carryOut(report, of: run, isCodeRunning: false) }
        runs.finish(run)
    }

    /// Ends a run from outside: settles it now, whatever its body does. Its body is told to stop.
    package func end(_ run: TaskRun, _ stop: TaskRun.Stop, as outcome: Outcome) {
        // First the claim: a body that ends at once when it is told to stop must not settle it otherwise.
        guard run.claimSettlement() else { return }
        runs.stop(run, stop)
        Task(executorPreference: runners) { [self] in
            await runs.inTrace(of: run) { await self.carryOut(RunReport(outcome), of: run, isCodeRunning: true) }
            outbox.flush()
            await runs.waitForCode(of: run)
            runs.finish(run)
            outbox.flush()
        }
    }

    /// `carryOut` for the usual run, which succeeds and has no step to wait for. False for all others.
    private func settlePlainly(_ run: TaskRun, _ report: RunReport) -> Bool {
        guard case .succeeded(let result) = report.outcome, run.holds?.isShared != true, run.delivery.hold == nil,
            report.record != nil || messages.rpc == nil && !run.message.body.hasEmbed
        else { return false }
        note(report, of: run)
        let answer = SettlementPlan.Answer(run.known.rules.delivery)
        let item = Outbox.Item(run, answer, hasReceipt: !run.ignoresResult)
        if result.isEmpty {
            outbox.append(item)
        } else if hasOnlyItsResult(run) {
            outbox.append(item, success: result, id: run.message.id, now: WallClock.microseconds)
        } else {
            store(documents.document(plan(report, run), run), item, isFirst: isFirst(run))
        }
        conclude(report, of: run)
        if answer == .none { noteFinal(run) }
        return true
    }

    /// Whether a run that has succeeded has a state to store that says nothing else, and is the first under its id.
    private func hasOnlyItsResult(_ run: TaskRun) -> Bool {
        let message = run.message
        return message.retries == 0 && !run.isRepeat && !run.ignoresResult && message.group == nil
            && message.parentID == nil && !configuration.resultBackend.extended
            && run.state.withLock { $0.children.isEmpty && !$0.hasStoredState }
    }

    /// Does all that the end of a run asks for; the run has been claimed.
    private func carryOut(_ ending: RunReport, of run: TaskRun, isCodeRunning: Bool) async {
        runs.takeBackSlot(of: run)
        if isCodeRunning { await release.markStopping(run) }
        guard let (report, plan) = await publishFollowUps(ending, of: run) else { return }
        let outcome = report.outcome
        note(report, of: run)
        guard await isPublished(plan, run) else { return }
        // Its caller learns of the end now. The broker and the claim's followers wait, because the next task may start then.
        let waits =
            isCodeRunning && run.excludesOthers
            && (run.holds?.isShared == true || run.delivery.lane.isPartition || plan.answer == .requeue)
        if waits {
            await storeEarly(plan, run)
            conclude(report, of: run)
            await runs.waitForCode(of: run)
        }
        let isOnlyCopy = run.known.rules.delivery == .atMostOnce
        if run.holds?.isShared == true, await !release.settle(run, as: fate(report, plan, run), isOnlyCopy: isOnlyCopy)
        {
            return
        }
        if outcome.returnsMessage, !outcome.isCrash, !isOnlyCopy || plan.answer == .requeue {
            await runners.uncancelled { await self.starts.uncount(run) }
        }
        guard await finish(plan, outcome, of: run) else { return }
        if !waits { conclude(report, of: run) }
        if !outcome.returnsMessage { noteFinal(run) }
    }

    /// The first steps: the runner records the outcome, or the worker publishes what follows from it. Either may change the outcome.
    ///
    /// - Returns: Nil if the message went back to the broker meanwhile.
    private func publishFollowUps(_ ending: RunReport, of run: TaskRun) async -> (RunReport, SettlementPlan)? {
        var report = ending
        if report.record == nil, let runner = taskRunners.other(for: run.known.rules) {
            guard let recorded = await runner.record(report.outcome, of: run) else { return nil }
            report = recorded
        }
        guard report.record == nil else {
            if report.outcome.retryDelay != nil { await runners.uncancelled { await self.starts.markRetried(run) } }
            return (report, plan(report, run))
        }
        let (outcome, causes) = workflow.withLinks(report.outcome, run)
        report.outcome = outcome
        guard !causes.isEmpty else { return (report, plan(report, run)) }
        switch await runners.uncancelled({ await self.workflow.publish(causes, of: run) }) {
        case .confirmed: return (report, plan(report, run, causes))
        case .givenBack: return nil
        case .impossible(let exception):
            report.outcome = .failed(exception, traceback: exception.traceback(of: run))
            return (report, plan(report, run))
        }
    }

    /// The last steps store it again, so a failure changes nothing.
    private func storeEarly(_ plan: SettlementPlan, _ run: TaskRun) async {
        guard let document = documents.document(plan, run) else { return }
        try? await services.store(document, of: run)
    }

    /// Stores the state, notifies the workflow, and lets go of the message. False if it was no longer this worker's.
    private func finish(_ plan: SettlementPlan, _ outcome: Outcome, of run: TaskRun) async -> Bool {
        if let hold = run.delivery.hold, !hold.isWaiting { return await leases.settled(hold, run, outcome, plan) }
        if plan.answer == .requeue, restartInPlace(run.delivery) { return true }
        let hasReceipt = outcome.isSuccess && !run.ignoresResult || outcome.retryDelay != nil
        let answer = Outbox.Item(run, plan.answer, hasReceipt: hasReceipt)
        // A workflow's state is stored long before the answer's batch leaves.
        if plan.report != nil, answer.receipt != nil, let results = services.results {
            await runners.uncancelled { try? await results.addReceipt(of: run.identity) }
        }
        let document = documents.document(plan, run)
        return await record(plan, document, answer, run.delivery, run.message, isFirst: isFirst(run))
    }

    /// The broker would requeue a partition's message behind those that this worker has prefetched. So it stays here, at the front.
    private func restartInPlace(_ delivery: Delivery) -> Bool {
        let lane = delivery.lane
        guard lane.isPartition, delivery.isCurrent, !broker.isDraining.load(ordering: .relaxed),
            !runs.pool.isHeldUp(lane), observer?.hasOneMessage != true
        else { return false }
        runners.push(delivery.redelivery, lane: lane.index)
        return true
    }

    private func fate(_ report: RunReport, _ plan: SettlementPlan, _ run: TaskRun) -> HoldRelease.Fate {
        if let delay = report.outcome.retryDelay { return .retrying(after: delay) }
        // The broker delivers a message again that is requeued or left unanswered.
        if plan.answer == .requeue || run.known.rules.delivery == .atLeastOnce && plan.answer == .none {
            return .waiting
        }
        // Its duplicates may want the result that it ignores.
        let full = SettlementPlan(
            report.outcome,
            delivery: run.known.rules.delivery,
            ignoresResult: false,
            keepsRejected: false
        )
        let document =
            report.record != nil ? nil : documents.document(full, run).flatMap { $0.status.isReady ? $0 : nil }
        return .finished(Followers.Ending(of: run.message.id, run.known, document, succeeded: report.outcome.isSuccess))
    }

    private func plan(_ report: RunReport, _ run: TaskRun, _ causes: [CanvasPlan] = []) -> SettlementPlan {
        let (delivery, keepsRejected) = (run.known.rules.delivery, run.delivery.lane.queue.deadLetter)
        guard let record = report.record else {
            return SettlementPlan(
                report.outcome,
                delivery: delivery,
                ignoresResult: run.ignoresResult,
                keepsRejected: keepsRejected,
                isInWorkflow: run.message.body.hasEmbed,
                causes: causes
            )
        }
        var plan = SettlementPlan(report.outcome, record, delivery: delivery, keepsRejected: keepsRejected)
        if record.deadLetter != nil { plan.useDeadLetterExchange(of: run.delivery) }
        return plan
    }

    private func note(_ report: RunReport, of run: TaskRun) {
        runs.totals.count(report.outcome)
        run.known.task.runtimes.add(run.elapsed(at: .now))
        if runs.isTraced { run.span?.record(report.outcome) }
        // Monitors hear of a retry before the next try begins, of every other end when it is stored.
        if report.outcome.retryDelay != nil { events.ended(run, report) }
        if report.record == nil { log.ended(run, report.outcome) }
    }

    private func conclude(_ report: RunReport, of run: TaskRun) {
        services.releaseCheckpoint(of: run, after: report.outcome)
        services.rememberOwner(of: run, after: report.outcome)
        if report.outcome.retryDelay == nil { events.ended(run, report) }
        observer?.ended(run.message.id, report.outcome)
    }

    /// For a message that was acknowledged when it started: its cleanup does not wait for the broker.
    private func noteFinal(_ run: TaskRun) {
        guard run.delivery.hold != nil || run.delivery.isCurrent else { return }
        run.state.withLock { $0.isFinal = true }
    }

    /// Publishes the next try or a dead letter; false when the message went back to the broker before that was done.
    private func isPublished(_ plan: SettlementPlan, _ run: TaskRun) async -> Bool {
        // Once it is acknowledged, nobody else has the message.
        let isOnlyCopy = plan.answer == .none
        switch plan.publication {
        case .none, .canvas: return true
        case .deadLetter(let reason, let text):
            return await runners.uncancelled {
                await self.deadLetters.move(run.delivery, reason, text, isOnlyCopy: isOnlyCopy)
            }
        case .retry(let delay):
            return await runners.uncancelled {
                guard await self.postponement.sendRetry(of: run, after: delay, isOnlyCopy: isOnlyCopy) else {
                    return false
                }
                await self.starts.markRetried(run)
                return true
            }
        }
    }

    /// The last steps of every plan, for runs and refusals: store the state, notify the workflow, answer the broker.
    ///
    /// - Returns: False if the message went back to the broker before that was done.
    func record(
        _ plan: SettlementPlan,
        _ document: ResultDocument?,
        _ answer: Outbox.Item,
        _ delivery: Delivery,
        _ message: TaskMessage?,
        isFirst: Bool
    ) async -> Bool {
        let isOnlyCopy = plan.answer == .none
        if let report = plan.report, let message {
            let cause = MessageInHand(delivery: delivery, message: message)
            let isTold = await runners.uncancelled {
                await self.workflow.tell(report, of: cause, document: document, isOnlyCopy: isOnlyCopy)
            }
            outbox.append(isTold ? answer : answer.withdrawn)
            return isTold
        }
        if messages.rpc != nil {
            let isSent = await runners.uncancelled {
                await self.messages.send(document, of: message, delivery, isOnlyCopy: isOnlyCopy)
            }
            guard isSent else {
                outbox.append(answer.withdrawn)
                return false
            }
        }
        store(document, answer, isFirst: isFirst)
        return true
    }

    private func isFirst(_ run: TaskRun) -> Bool {
        run.message.retries == 0 && !run.isRepeat && !run.state.withLock { $0.hasStoredState }
    }

    /// Hands storing and answer over to the connection thread.
    private func store(_ document: ResultDocument?, _ item: Outbox.Item, isFirst: Bool) {
        guard let document else { return outbox.append(item) }
        outbox.append(item, document: document, isFirst: isFirst, now: WallClock.microseconds)
    }

    /// The worker exits although these runs have not ended.
    package func abandonRuns() async {
        await withDiscardingTaskGroup { group in
            for run in underWay where run.known.rules.delivery == .atLeastOnce {
                group.addTask { await self.starts.uncount(run) }
            }
        }
    }
}
