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
    private let python: PythonEndings?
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
        python: PythonEndings?,
        observer: Engine.Options?
    ) {
        self.observer = observer
        self.python = python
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
    }

    var underWay: [TaskRun] { runs.running.all }

    /// The run's body has ended.
    func settle(_ run: TaskRun, _ outcome: Outcome) async {
        guard run.claimSettlement() else { return }
        if !settlePlainly(run, outcome) { await carryOut(outcome, of: run) }
        runs.finish(run)
    }

    /// Ends a run from outside: settles it now, whatever its body does. Its body is told to stop.
    package func end(_ run: TaskRun, _ stop: TaskRun.Stop, as outcome: Outcome) {
        // First the claim: a body that ends at once when it is told to stop must not settle it otherwise.
        guard run.claimSettlement() else { return }
        runs.stop(run, stop)
        Task(executorPreference: runners) { [self] in
            await runs.inTrace(of: run) { await self.carryOut(outcome, of: run) }
            runs.finish(run)
            outbox.flush()
        }
    }

    /// `carryOut` for the usual run, which succeeds and has no step to wait for. False for all others.
    private func settlePlainly(_ run: TaskRun, _ outcome: Outcome) -> Bool {
        guard case .succeeded(let result) = outcome, run.holds?.isShared != true, run.delivery.hold == nil,
            messages.rpc == nil, !run.message.body.hasEmbed
        else { return false }
        note(outcome, of: run)
        let answer = SettlementPlan.Answer(run.known.rules.delivery)
        if hasOnlyItsResult(run) {
            outbox.append(
                Outbox.Item(run.delivery, answer),
                success: result,
                id: run.message.id,
                now: WallClock.microseconds
            )
        } else {
            store(documents.document(plan(outcome, run), run), Outbox.Item(run.delivery, answer), isFirst: isFirst(run))
        }
        conclude(outcome, answer, of: run)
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
    private func carryOut(_ outcome: Outcome, of run: TaskRun) async {
        var ending = outcome
        if run.known.rules.isPython, let python {
            guard let concluded = await python.conclude(ending, of: run) else { return }
            ending = concluded
            if ending.isRetry { await runners.uncancelled { await self.starts.markRetried(run) } }
        }
        let (outcome, causes) = workflow.withLinks(ending, run)
        var plan = plan(outcome, run, causes)
        if case .python(let end) = outcome { plan.useDeadLetterExchange(of: run.delivery, after: end) }
        if case .canvas(let causes) = plan.publication {
            switch await runners.uncancelled({ await self.workflow.publish(causes, of: run) }) {
            case .confirmed: break
            case .givenBack: return
            case .impossible(let exception):
                return await carryOut(.failed(exception, traceback: exception.traceback(of: run)), of: run)
            }
        }
        note(outcome, of: run)
        guard await isPublished(plan, run) else { return }
        let isOnlyCopy = run.known.rules.delivery == .atMostOnce
        if run.holds?.isShared == true, await !release.settle(run, as: fate(outcome, plan, run), isOnlyCopy: isOnlyCopy)
        {
            return
        }
        if run.state.withLock(\.stop) == .shutdown, case .waiting = fate(outcome, plan, run) {
            await runners.uncancelled { await self.starts.uncount(run) }
        }
        if let hold = run.delivery.hold, !hold.isWaiting {
            guard await leases.settled(hold, run, outcome, plan) else { return }
        } else {
            let document = documents.document(plan, run)
            guard await record(plan, document, run.delivery, run.message, isFirst: isFirst(run)) else { return }
        }
        conclude(outcome, plan.answer, of: run)
    }

    private func fate(_ outcome: Outcome, _ plan: SettlementPlan, _ run: TaskRun) -> HoldRelease.Fate {
        if let delay = outcome.retryDelay { return .retrying(after: delay) }
        // The broker delivers a message again that is requeued or left unanswered.
        if run.known.rules.delivery == .atLeastOnce, plan.answer == .requeue || plan.answer == .none { return .waiting }
        // Its duplicates may want the result that it ignores.
        let full = SettlementPlan(
            outcome,
            delivery: run.known.rules.delivery,
            ignoresResult: false,
            keepsRejected: false
        )
        let document = documents.document(full, run).flatMap { $0.status.isReady ? $0 : nil }
        return .finished(Followers.Ending(of: run.message.id, run.known, document, succeeded: outcome.isSuccess))
    }

    private func plan(_ outcome: Outcome, _ run: TaskRun, _ causes: [CanvasPlan] = []) -> SettlementPlan {
        SettlementPlan(
            outcome,
            delivery: run.known.rules.delivery,
            ignoresResult: run.ignoresResult,
            keepsRejected: run.delivery.lane.queue.deadLetter,
            isInWorkflow: run.message.body.hasEmbed,
            causes: causes
        )
    }

    private func note(_ outcome: Outcome, of run: TaskRun) {
        runs.totals.count(outcome)
        run.known.task.runtimes.add(run.elapsed(at: .now))
        if runs.isTraced { run.span?.record(outcome) }
        // Monitors hear of a retry before the next try begins, of every other end when it is stored.
        if outcome.isRetry { events.ended(run, outcome) }
        log.ended(run, outcome)
    }

    private func conclude(_ outcome: Outcome, _ answer: SettlementPlan.Answer, of run: TaskRun) {
        if outcome.isSuccess { services.dropCheckpoint(of: run) }
        if answer != .requeue { starts.forget(run) }
        if !outcome.isRetry { events.ended(run, outcome) }
        observer?.ended(run.message.id, outcome)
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
            if isTold { outbox.append(delivery, plan.answer) }
            return isTold
        }
        if messages.rpc != nil {
            let isSent = await runners.uncancelled {
                await self.messages.send(document, of: message, delivery, isOnlyCopy: isOnlyCopy)
            }
            guard isSent else { return false }
        }
        store(document, Outbox.Item(delivery, plan.answer), isFirst: isFirst)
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
            for run in underWay { group.addTask { await self.starts.uncount(run) } }
        }
    }
}

extension Outcome {
    var isSuccess: Bool {
        switch self {
        case .succeeded: true
        case .python(let end): end.kind == .succeeded
        default: false
        }
    }

    fileprivate var isRetry: Bool { retryDelay != nil }

    /// Nil unless the task is retried.
    var retryDelay: Duration? {
        switch self {
        case .retry(let delay, _, _): delay
        case .python(let end) where end.kind == .retried: end.delay
        default: nil
        }
    }

    var isFailure: Bool {
        switch self {
        case .failed, .retry, .rejected, .cancelled, .interrupted, .revoked: true
        case .succeeded, .ignored, .replaced, .python: false
        }
    }
}
