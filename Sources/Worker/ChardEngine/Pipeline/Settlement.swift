import ChardStores

/// Settles a run: publishes what it triggers, stores its state, and acknowledges its message.
///
/// The order of these steps is the reliability contract. See ``SettlementPlan``.
package final class Settlement: EngineComponent {
    package let resources: EngineResources
    let runs: Runs
    private let followUps: FollowUps
    private let results: ResultWriter
    private let reporter: OutcomeReporter

    init(_ services: TaskServices, _ followUps: FollowUps, _ results: ResultWriter) {
        resources = services.resources
        runs = services.runs
        reporter = OutcomeReporter(services)
        self.followUps = followUps
        self.results = results
    }

    /// Settles a run whose code has stopped, unless it was settled from outside before.
    func settle(_ run: TaskRun, _ report: RunReport) async {
        guard run.claimSettlement() else { return runs.codeStopped(of: run) }
        if !settleSimpleSuccess(report, of: run) { await carryOut(report, of: run, isCodeRunning: false) }
        runs.finish(run)
    }

    /// The fast path, for a success that has no step to wait for. Returns false for all other runs.
    private func settleSimpleSuccess(_ report: RunReport, of run: TaskRun) -> Bool {
        guard case .succeeded(let result) = report.outcome, results.isBatched(report, of: run) else { return false }
        reporter.ended(run, report)
        results.writeSuccess(result, report: report, of: run)
        reporter.stored(run, report)
        if run.known.rules.delivery != .atLeastOnce { run.markFinal() }
        return true
    }

    /// Settles a run that the caller has claimed. If the message is requeued during a step, the later steps are
    /// skipped.
    func carryOut(_ initialReport: RunReport, of run: TaskRun, isCodeRunning: Bool) async {
        // The broker still has the message of a task that was interrupted before its early acknowledgement.
        if case .interrupted = initialReport.outcome, run.known.rules.delivery == .atMostOnce, !run.isAcknowledged {
            return await carryOut(RunReport(.notStarted), of: run, isCodeRunning: isCodeRunning)
        }
        runs.takeBackSlot(of: run)
        // During an alarm the result stays in memory, and so does the next step that carries it.
        let size = 2 * initialReport.outcome.resultSize
        let charge = pool.alarm.isActive ? UnmovedMessages.Charge(pool.unmoved, size: size) : nil
        defer { withExtendedLifetime(charge) {} }
        if isCodeRunning { await runs.release.markStopping(run) }
        if let throttled = Throttled(initialReport.outcome) {
            await followUps.pauseThrottle(of: run, for: throttled.delay)
            if run.waitsInPlace(resources) {
                return await keepMessage(of: run, after: initialReport, for: throttled.delay)
            }
        }

        guard let (report, plan) = await followUps.publishCanvas(after: initialReport, of: run) else { return }
        switch report.outcome {
        case .ignored, .replaced: await celery.noteDelegation(of: run.message)
        default: break
        }
        reporter.ended(run, report)
        switch await followUps.publishRetryOrDeadLetter(plan, of: run) {
        case .done: break
        case .requeued: return
        case .failed(let error):
            // As in Celery, a task whose retry cannot be sent is rejected.
            let rejection = TaskRejected("its retry cannot be sent: \(error)")
            return await carryOut(RunReport(.rejected(rejection)), of: run, isCodeRunning: isCodeRunning)
        }

        // The caller gets the state now. The remaining steps would let the next task start beside this one's code.
        let waitsForCode = isCodeRunning && run.unblocksNextTask(with: plan)
        if waitsForCode {
            await results.storeEarly(plan, of: run)
            reporter.stored(run, report)
            await runs.waitForCode(of: run)
        }

        guard await runs.release.settle(run, after: report, plan) else { return }
        guard await results.write(plan, after: report.outcome, of: run) else { return }
        if !waitsForCode { reporter.stored(run, report) }
        if !report.outcome.returnsMessage { run.markFinal() }
    }

    /// Keeps a throttled task's message at the front of its partition. Monitors see a retry, but nothing is published
    /// or acknowledged.
    private func keepMessage(of run: TaskRun, after report: RunReport, for delay: Duration) async {
        reporter.ended(run, report)
        await pool.runners.uncancelled {
            await self.results.storeEarly(SettlementPlan(report, of: run), of: run)
            await StartCounter(context: self.context).uncount(run)
        }
        guard await runs.release.settle(run, as: .retrying(after: delay)) else { return }
        reporter.stored(run, report)
        runs.lines.holdInPlace(run.delivery.redelivery, in: run.delivery.lane, for: delay)
    }
}
