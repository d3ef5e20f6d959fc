import CeleryProtocol
import ChardIO
import Synchronization

/// Looks at messages that have no slot yet, in the order of their arrival. The `Scheduler` says which ones, and when.
package struct Screening: Sendable {
    let intake: Intake
    let classifier: Classifier
    let events: EventSink

    private var pool: WorkerPool { classifier.pool }

    /// Call it while messages wait for a slot. Returns when it wants to be called again.
    package func look() -> MonotonicTime {
        guard let time = pool.runners.read(\.nextScreening) else { return .distantFuture }
        guard time <= pool.clock.now else { return time }
        pool.runners.send(.delivered)
        return .distantFuture
    }

    func run() async {
        while let batch = pool.runners.change({ $0.nextBatch() }) {
            var findings: [Scheduler.Finding] = []
            for entry in batch.entries { findings.append(await finding(of: entry, in: batch)) }
            pool.runners.send(.screened(batch, findings, intake.parts.lines.facts(of: pool.lanes[batch.lane])))
        }
        if pool.runners.read(\.nextScreening) != nil { intake.parts.broker.waker.wake() }
    }

    /// Whatever fails here is left to the gates, which see the message when it has a slot.
    private func finding(of entry: PriorityDispatch.Entry, in batch: Scheduler.Batch) async -> Scheduler.Finding {
        guard let run = intake.slotlessRun(of: entry, lane: batch.lane) else { return Scheduler.Finding() }
        var finding = Scheduler.Finding(message: run.message.isCheapToKeep(with: entry) ? run.message : nil)
        let gates = intake.parts.gates
        // A slot that an earlier release has reserved for it is freed after the gates.
        guard gates.mayApply(to: run), run.holds?.current.turn == nil else { return finding }
        if gates.admission.applies(to: run), !gates.admission.check(run).isPass {
            finding.isTurnedAway = true
        } else if gates.pause.applies(to: run), case .wait(.inLine(let needs, _))? = try? await gates.pause.check(run) {
            finding.needs = needs
        } else if gates.debounce.applies(to: run) {
            finding.isTurnedAway = true
        } else if classifier.applies(to: run) {
            finding.needs = try? await classifier.needs(of: run).get()
        }
        // Otherwise it may have started meanwhile.
        guard finding.needs != nil, batch.isRequired else { return finding }
        events.announce(run)
        finding.isAnnounced = run.state.withLock(\.passed.isAnnounced)
        return finding
    }
}
