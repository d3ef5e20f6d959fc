import CeleryProtocol
import ChardIO
import Logging
import OrderedCollections
import Synchronization

/// Carries settlement plans out, step by step.
final class Settlement: WorkerPart {
    let site: WorkerSite
    private let runs: Runs
    private let runners: RunnerPool
    private let outbox: Outbox
    private let log: RunLog
    private let events: EventSink
    private let services: TaskServices
    private let documents: ResultDocuments
    private let workflow: Workflow
    private let leases: TaskLeases
    private let followers: Followers
    private let messages: ResultMessages
    private let postponement: Postponement
    private let deadLetters: DeadLetters
    private let starts: StartCounter
    private let python: PythonEndings?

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
        followers: Followers,
        messages: ResultMessages,
        postponement: Postponement,
        deadLetters: DeadLetters,
        starts: StartCounter,
        python: PythonEndings?
    ) {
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
        self.followers = followers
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
    func end(_ run: TaskRun, _ stop: TaskRun.Stop, as outcome: Outcome) {
        // First the claim: a body that ends at once when it is told to stop must not settle it otherwise.
        guard run.claimSettlement() else { return }
        runs.stop(run, stop)
        Task(executorPreference: runners) { [self] in
            await runs.inTrace(of: run) { await self.carryOut(outcome, of: run) }
            runs.finish(run)
            outbox.flush()
        }
    }

    /// Settles what most runs are: they succeed, and nothing is to be published or told, so nothing is to be waited for. False for
    /// all others.
    private func settlePlainly(_ run: TaskRun, _ outcome: Outcome) -> Bool {
        guard case .succeeded(let result) = outcome, run.flow == nil, run.delivery.hold == nil, messages.rpc == nil,
            !run.message.body.hasEmbed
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
            store(run, plan(outcome, run))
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
        if let hold = run.flow, await !followers.share(hold, run, outcome, plan) { return }
        if let hold = run.delivery.hold, !hold.isWaiting {
            guard await leases.settled(hold, run, outcome, plan) else { return }
        } else if let report = plan.report {
            guard await isReported(report, plan, run) else { return }
            outbox.append(run.delivery, plan.answer)
        } else {
            if messages.rpc != nil, await !runners.uncancelled({ [plan] in await self.messages.send(plan, of: run) }) {
                return
            }
            store(run, plan)
        }
        conclude(outcome, plan.answer, of: run)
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

    /// Stores the state and tells the workflow; false when the message went back to the broker before that was done.
    private func isReported(_ report: WorkflowReport, _ plan: SettlementPlan, _ run: TaskRun) async -> Bool {
        let document = documents.document(plan, run)
        return await runners.uncancelled {
            await self.workflow.tell(
                report,
                of: MessageInHand(delivery: run.delivery, message: run.message),
                document: document,
                isOnlyCopy: plan.answer == .none
            )
        }
    }

    /// Hands storing and answer over to the connection thread.
    private func store(_ run: TaskRun, _ plan: SettlementPlan) {
        let item = Outbox.Item(run.delivery, plan.answer)
        guard let document = documents.document(plan, run) else { return outbox.append(item) }
        outbox.append(
            item,
            document: document,
            isFirst: run.message.retries == 0 && !run.isRepeat && !run.state.withLock { $0.hasStoredState },
            now: WallClock.microseconds
        )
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
