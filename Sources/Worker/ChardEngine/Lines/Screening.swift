import CeleryProtocol
import ChardIO
import Synchronization

/// Finds the needs of messages that have no slot yet, in the order of their arrival. The `Scheduler` decides which
/// messages, and when.
package struct Screening: Sendable {
    let intake: Intake
    let classifier: Classifier
    let events: EventSink

    private var pool: WorkerPool { classifier.pool }

    /// Starts a screening if one is due. Call it while messages wait for a slot. Returns when it should be called
    /// again.
    package func look() -> MonotonicTime {
        guard let time = pool.runners.read(\.nextScreening) else { return .distantFuture }
        guard time <= pool.clock.now else { return time }
        pool.runners.send(.delivered)
        return .distantFuture
    }

    /// Screens batches until the scheduler has no more.
    func run() async {
        while let batch = pool.runners.change({ $0.nextBatch() }) {
            var findings: [Scheduler.Finding] = []
            for entry in batch.entries { findings.append(await screen(entry, in: batch)) }
            pool.runners.send(.screened(batch, findings, intake.parts.lines.facts(of: pool.lanes[batch.queueIndex])))
        }
        if pool.runners.read(\.nextScreening) != nil { intake.parts.broker.waker.wake() }
    }

    /// Screens one message. Errors are ignored, because the gates see the message again when it has a slot.
    private func screen(_ entry: PriorityDispatch.Entry, in batch: Scheduler.Batch) async -> Scheduler.Finding {
        guard let run = intake.slotlessRun(of: entry, lane: batch.queueIndex) else { return Scheduler.Finding() }
        var finding = Scheduler.Finding(message: run.message.isCheapToKeep(with: entry) ? run.message : nil)
        let gates = intake.parts.gates
        // A slot that an earlier version of Chard has reserved for the message is freed only after the gates.
        guard gates.mayApply(to: run), run.holds?.current.turn == nil else { return finding }

        if gates.admission.applies(to: run), !gates.admission.check(run).isPass {
            finding.isTurnedAway = true
        } else if gates.pause.applies(to: run), let needs = await needsOfPause(run) {
            finding.needs = needs
        } else if gates.debounce.applies(to: run) {
            finding.isTurnedAway = true
        } else if classifier.applies(to: run) {
            finding.needs = try? await classifier.needs(of: run).get()
        }

        // A message is announced only if it had to be screened, because any other may have started meanwhile.
        guard finding.needs != nil, batch.isRequired else { return finding }
        events.announce(run)
        finding.isAnnounced = run.state.withLock(\.passed.isAnnounced)
        return finding
    }

    /// The needs that make a message wait for the end of a pause. Nil if no pause holds it, or the check has failed.
    private func needsOfPause(_ run: TaskRun) async -> Needs? {
        guard case .wait(.inLine(let needs, _))? = try? await intake.parts.gates.pause.check(run) else { return nil }
        return needs
    }
}
