import CeleryProtocol
import ChardIO
import Logging
import Synchronization

/// Rejects a message that will not run: dead-letters it, notifies its sender, and acknowledges it.
struct RefusalHandler: EngineComponent {
    let runs: Runs
    let results: ResultWriter
    var resources: EngineResources { runs.resources }

    /// - Parameter run: Nil if the message names no task of this worker.
    func refuse(_ delivery: Delivery, _ refusal: Admission.Refusal, run: TaskRun?) async {
        let isKept = delivery.lane.queue.deadLetter
        let python = PythonFailureHandler(resources)
        runs.totals.turnedAway.add(1, ordering: .relaxed)
        let line = refusal.line(isKept: isKept)
        // The app's log handlers, such as Sentry's, get errors as they do under Celery.
        if await refusal.reason == nil ? true : python?.host.logError(line) != true {
            logger.log(
                level: refusal.reason == nil ? .info : .error,
                "\(line)",
                metadata: refusal.message.flatMap { log.details($0) }
            )
        }
        if refusal.isUntrusted {
            context.audit.record(subject: "queue \(delivery.lane.queue.title)", reason: refusal.text)
        }
        events.turnedAway(refusal, from: delivery.lane.queue.name)
        var plan = SettlementPlan(refusal, keepsRejected: isKept)
        if case .deadLetter(let reason, let text) = plan.publication,
            await !DeadLetters(resources: resources).move(delivery, reason, text, isOnlyCopy: false)
        {
            return
        }
        if let python, await !python.refuse(refusal, delivery) { return }
        var document = refusal.sender.map { sender in
            ResultDocument(
                taskID: sender.id,
                status: sender.state,
                result: JSONWriter.bytes(sender.exception.value),
                groupID: sender.groupID,
                parentID: sender.parentID
            )
        }
        // A dropped duplicate has no state of its own, and its followers follow the original.
        if let run {
            let disposition = document.map {
                HoldReleaser.Disposition.refused(DuplicateResults.FinalState(of: $0.taskID, run.known, $0))
            }
            guard await runs.release.settle(run, as: disposition ?? (refusal.isUntrusted ? .discarded : .dropped))
            else {
                return
            }
        }
        if case .nothing = plan.storing { document = nil }
        if python?.stores(refusal, delivery) == true { (plan.report, document) = (nil, nil) }
        let answer = run.map { Outbox.Item($0, plan.answer) } ?? Outbox.Item(delivery, plan.answer)
        _ = await results.write(plan, document, answer, delivery, refusal.message, isFirst: false)
    }
}
