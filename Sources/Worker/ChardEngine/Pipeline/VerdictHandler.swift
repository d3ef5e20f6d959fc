import CeleryProtocol
import ChardStores
import Logging
import OrderedCollections
import Synchronization

/// Carries out every verdict other than `pass`. `Settlement` handles the messages that have run.
struct VerdictHandler: EngineComponent {
    let runs: Runs
    let refusals: RefusalHandler
    let postponement: Postponement
    let lines: WaitingLines
    var resources: EngineResources { runs.resources }
    private var release: HoldReleaser { runs.release }

    /// Handles a message that has no run, because it is undecodable, names no task of this worker, or has lost its
    /// connection.
    func handle(_ delivery: Delivery, _ holds: Holds?, refusal: Admission.Refusal?) async {
        if let refusal { await refusals.refuse(delivery, refusal, run: nil) }
        release.release(delivery, holds)
    }

    /// Rejects, discards or delays a run that a gate has stopped, and frees what it holds.
    func handle(_ run: TaskRun, _ verdict: Verdict) async {
        // Shutdown waits for messages that have no slot any more and are not acknowledged yet.
        broker.movingCount.add(1, ordering: .relaxed)
        defer { broker.movingCount.subtract(1, ordering: .releasing) }

        if let permit = run.state.withLock({ $0.rare.permit.take() }) {
            lines.permits.giveBack(permit, in: run.delivery.lane)
        }
        await handleWithSlots(run, verdict: await discardingCopy(run, verdict: verdict))
        // A run that was terminated meanwhile is finished by its settlement.
        if run.claimSettlement() { runs.finish(run) } else { runs.codeStopped(of: run) }

        guard case .wait(let wait) = verdict else { return }
        switch wait {
        case .here(let time):
            // `handleWithSlots` has put a partition's message, or a fetched one, back into its line.
            let isFetched = run.delivery.turn?.isFetched ?? false
            if !run.delivery.lane.isPartition, !isFetched { postponement.hold(run, for: time) }
        case .inBroker(let time):
            await postponement.delayInBroker(run, adding: run.waitingHeaders(clock), for: time, isPrecise: true)
        case .until(let eta):
            if !run.delivery.isOrderedRetry { await postponement.postpone(run, until: eta) }
        case .inLine: break
        }
    }

    /// Changes a rejection to `discard` if the message is a copy. A copy that has expired or was revoked must not store
    /// its state over that of the message that has started.
    private func discardingCopy(_ run: TaskRun, verdict: Verdict) async -> Verdict {
        guard case .refuse = verdict, !run.state.withLock(\.passed.hasClaimedToken) else { return verdict }
        return await resources.tokens.verdictIfCopy(run) ?? verdict
    }

    /// Performs the steps that must be done before the next task may have this one's slots.
    private func handleWithSlots(_ run: TaskRun, verdict: Verdict) async {
        switch verdict {
        case .wait(.inLine(let needs, let refusal)):
            _ = await release.settle(run, as: .waiting)
            lines.join(run, needs, refusal)
        case .wait(.until(let eta)):
            let delay = Duration.microseconds(eta.microsecondsSince1970 - clock.wallTime)
            _ = await release.settle(run, as: .postponed(for: delay))
            if run.delivery.isOrderedRetry {
                lines.holdInPlace(PriorityDispatch.Entry(run), in: run.delivery.lane, for: delay)
            }
        case .wait(.here(let time)) where run.delivery.lane.isPartition:
            lines.holdInPlace(PriorityDispatch.Entry(run), in: run.delivery.lane, for: time)
        case .wait(.here(let time)):
            if let turn = run.delivery.turn, turn.isFetched { lines.putBack(run, turn.key, for: time) }
        case .pass, .abandon, .wait: break
        case .refuse(let refusal):
            await refusals.refuse(run.delivery, refusal, run: run)
        case .discard:
            runs.totals.duplicates.add(1, ordering: .relaxed)
            guard await release.settle(run, as: .discarded) else { return }
            // The receipt is stored again, because this acknowledgement may be lost too.
            outbox.append(Outbox.Item(run, .acknowledge, hasReceipt: run.state.withLock { $0.hasTakenReceipt }))
        }
    }
}
