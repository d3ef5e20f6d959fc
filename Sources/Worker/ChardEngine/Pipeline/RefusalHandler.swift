import CeleryProtocol
import ChardIO
import Logging
import Synchronization

/// Rejects a message that will not run: dead-letters it, notifies its sender, and acknowledges it.
struct RefusalHandler: EngineComponent {
    let runs: Runs
    let results: ResultWriter
    var resources: EngineResources { runs.resources }

    /// - Parameter run: The message's run. Nil if the message names no task of this worker.
    func refuse(_ delivery: Delivery, _ refusal: Admission.Refusal, run: TaskRun?) async {
        let isKept = delivery.lane.queue.deadLetter && !refusal.isIncomplete
        let python = PythonFailureHandler(resources)
        if !refusal.isIncomplete { keepForRetry(delivery, refusal, run: run) }
        await report(refusal, of: delivery, isKept: isKept, python: python)

        // Each of the next steps fails if the message was requeued meanwhile.
        var plan = SettlementPlan(refusal, keepsRejected: isKept)
        if case .deadLetter(let reason, let text) = plan.publication {
            let letters = DeadLetters(resources: resources, lostRun: refusal.lostRun)
            guard await letters.move(delivery, reason, text, isOnlyCopy: false) else { return }
        }
        if let python {
            guard await python.record(refusal, of: delivery) else { return }
        }
        var document = resultDocument(for: refusal)
        if let run {
            guard await runs.release.settle(run, as: disposition(of: run, for: refusal, document: document)) else {
                return
            }
        }

        if case .nothing = plan.storing { document = nil }
        if let python, python.holdsState(for: refusal, of: delivery) {
            plan.report = nil
            document = nil
        }
        var item = run.map { Outbox.Item($0, plan.answer) } ?? Outbox.Item(delivery, plan.answer)
        if let name = refusal.lostRun { item.record = RunRecord(name: name.text) }
        _ = await results.deliver(
            document,
            under: plan,
            then: item,
            delivery: delivery,
            message: refusal.message,
            isFirst: false
        )
    }

    private func keepForRetry(_ delivery: Delivery, _ refusal: Admission.Refusal, run: TaskRun?) {
        guard refusal.sender != nil, !refusal.ignoresResult, let message = refusal.message else { return }
        if let run { runs.failedMessages.keep(run) } else { runs.failedMessages.keep(delivery, message) }
    }

    /// Reports a rejection to the metrics, the log, the audit log and monitors.
    private func report(
        _ refusal: Admission.Refusal,
        of delivery: Delivery,
        isKept: Bool,
        python: PythonFailureHandler?
    ) async {
        runs.totals.turnedAway.add(1, ordering: .relaxed)

        let lines = refusal.lines(isKept: isKept)
        let isError = refusal.reason != nil
        var isLoggedByApp = false
        // The app's log handlers, such as Sentry's, get errors as they do under Celery.
        if isError, let python { isLoggedByApp = await python.host.logError(LogText.lines(lines)) }
        if !isLoggedByApp {
            let level: Logger.Level = isError ? .error : .info
            logger.log(level: level, lines: lines, metadata: refusal.message.flatMap { log.details($0) })
        }

        if refusal.isUntrusted {
            context.audit.record(subject: "queue \(delivery.lane.queue.title)", reason: refusal.text)
        }
        events.turnedAway(refusal, from: delivery.lane.queue.name)
    }

    /// The state that notifies the sender. Nil if the sender is not notified.
    private func resultDocument(for refusal: Admission.Refusal) -> ResultDocument? {
        guard let sender = refusal.sender else { return nil }
        return ResultDocument(
            taskID: sender.id,
            status: sender.state,
            result: JSONWriter.bytes(sender.exception.value),
            groupID: sender.groupID,
            parentID: sender.parentID
        )
    }

    private func disposition(
        of run: TaskRun,
        for refusal: Admission.Refusal,
        document: ResultDocument?
    ) -> HoldReleaser.Disposition {
        // A dropped duplicate has no state of its own, and its followers follow the original.
        guard let document else { return refusal.isUntrusted ? .discarded : .dropped }
        return .refused(DuplicateResults.FinalState(of: document.taskID, run.known, document))
    }
}
