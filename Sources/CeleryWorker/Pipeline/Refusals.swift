import CeleryProtocol
import ChardIO
import Logging
import Synchronization

/// Turns messages away that will not be run: tells their sender, keeps them where somebody can look at them, and answers the
/// broker.
final class Refusals: WorkerPart {
    let site: WorkerSite
    private let runs: Runs
    private let pool: WorkerPool
    private let outbox: Outbox
    private let log: RunLog
    private let events: EventSink
    private let deadLetters: DeadLetters
    private let workflow: Workflow
    private let followers: Followers
    private let messages: ResultMessages
    private let python: PythonEndings?

    init(
        _ site: WorkerSite,
        _ runs: Runs,
        _ pool: WorkerPool,
        outbox: Outbox,
        log: RunLog,
        events: EventSink,
        deadLetters: DeadLetters,
        workflow: Workflow,
        followers: Followers,
        messages: ResultMessages,
        python: PythonEndings?
    ) {
        self.python = python
        self.site = site
        self.runs = runs
        self.pool = pool
        self.outbox = outbox
        self.log = log
        self.events = events
        self.deadLetters = deadLetters
        self.workflow = workflow
        self.followers = followers
        self.messages = messages
    }

    /// For a delivery that has a slot and no run.
    func turnAway(_ delivery: Delivery, _ refusal: Admission.Refusal) async {
        await refuse(delivery, refusal)
        pool.runners.finished(lane: delivery.lane.index)
    }

    /// For a delivery whose slot its run gives back.
    func refuse(_ delivery: Delivery, _ refusal: Admission.Refusal) async {
        let isKept = delivery.lane.queue.deadLetter
        runs.totals.turnedAway.add(1, ordering: .relaxed)
        let line = refusal.line(isKept: isKept)
        // The app's log handlers, such as Sentry's, get errors as they do under Celery.
        if await refusal.reason == nil ? true : python?.helper.logError(line) != true {
            logger.log(
                level: refusal.reason == nil ? .info : .error,
                "\(line)",
                metadata: refusal.message.flatMap { log.details($0) }
            )
        }
        events.turnedAway(refusal, from: delivery.lane.queue.name)
        let plan = SettlementPlan(refusal, keepsRejected: isKept)
        if case .deadLetter(let reason, let text) = plan.publication,
            await !deadLetters.move(delivery, reason, text, isOnlyCopy: false)
        {
            return
        }
        if let python {
            guard await python.refuse(refusal, delivery) else { return }
            if python.stores(refusal, delivery) {
                await followers.share(refusal, delivery, nil)
                return outbox.append(delivery, plan.answer)
            }
        }
        await post(delivery, plan, refusal)
    }

    private func post(_ delivery: Delivery, _ plan: SettlementPlan, _ refusal: Admission.Refusal) async {
        var document: ResultDocument?
        if let sender = refusal.sender, case .state(let state, let result, _) = plan.storing {
            document = ResultDocument(
                taskID: sender.id,
                status: state,
                result: result,
                groupID: sender.groupID,
                parentID: sender.parentID
            )
        }
        await followers.share(refusal, delivery, document)
        guard let report = plan.report, let message = refusal.message else {
            guard await messages.send(document, of: refusal.message, delivery) else { return }
            guard let document else { return outbox.append(delivery, plan.answer) }
            let item = Outbox.Item(delivery, plan.answer)
            return outbox.append(item, document: document, isFirst: false, now: WallClock.microseconds)
        }
        let cause = MessageInHand(delivery: delivery, message: message)
        if await workflow.tell(report, of: cause, document: document) { outbox.append(delivery, plan.answer) }
    }
}
