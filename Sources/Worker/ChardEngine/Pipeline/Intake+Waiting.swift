import CeleryProtocol
import ChardIO
import Synchronization

/// Messages that have no slot: they arrive, leave again, or are sent to wait elsewhere.
extension Intake {
    /// Takes over the deliveries of one read, but for those of some lanes, and some by their index.
    package func receive(_ batch: DeliveryBatch, lanes: [Lane], without: Set<Int> = [], except: Set<Int> = []) {
        var except = except
        for (index, frame) in batch.deliveries.enumerated() where frame.origin != .queue && frame.origin != .due {
            guard let lane = Lane.index(ofChannel: frame.channel), lane < lanes.count else { continue }
            let epoch = lanes[lane].epoch.load(ordering: .relaxed)
            let entry = PriorityDispatch.Entry(batch: batch, index: index, epoch: epoch, receivedAt: clock.now)
            let isSkipped = without.contains(lane) || except.contains(index)
            if case .fetch(let id) = frame.origin {
                guard parts.broker.fetches.answer(id, isSkipped ? .unavailable : .message(entry)) else { continue }
            } else if !isSkipped {
                parts.broker.inBackground(clock) { await self.passOnDelayed(entry, lane: lane) }
            }
            except.insert(index)
        }
        parts.pool.runners.push(batch, lanes: lanes, without: without, except: except, at: clock.now)
    }

    /// Takes out what has not started, of one lane or of all. The caller requeues it, unless the broker has.
    package func removeWaiting(lane: Int?) -> [Delivery] {
        parts.pool.runners.removeWaiting(lane: lane, isAll: true).map {
            Delivery($0.entry, lane: parts.pool.lanes[$0.lane])
        }
    }

    /// Nil if the message cannot be decoded, or names no task of this worker. A slot deals with those.
    func slotlessRun(of entry: PriorityDispatch.Entry, lane: Int) -> TaskRun? {
        let delivery = Delivery(entry, lane: parts.pool.lanes[lane], hasSlot: false)
        guard let message = entry.message ?? (try? context.decode(delivery)),
            let known = parts.overrides.applied(to: delivery.lane.task(named: message.task))
        else { return nil }
        let holds = parts.flow.holds(of: delivery, message, known)
        let run = TaskRun(delivery: delivery, message: message, known: known, holds: holds)
        if entry.passed != GateRecord() { run.state.withLock { $0.passed = entry.passed } }
        return run
    }

    /// Applies the gates that acquire nothing. If they pass the message, it waits for a slot again.
    func handleWithoutSlot(_ entry: PriorityDispatch.Entry, lane: Int) async {
        guard let run = slotlessRun(of: entry, lane: lane) else { return parts.pool.runners.push(entry, lane: lane) }
        let verdict = await verdict(of: parts.gates.withoutSlot, run)
        guard verdict.isPass else { return await parts.verdicts.handle(run, verdict) }
        run.state.withLock { $0.passed.isDebounced = true }
        putBack([run])
    }

    /// Applies the gates that a message must pass before it is copied. False if one of them has taken it.
    ///
    /// - Parameter dropsDuplicates: Whether it is about to wait for a limit, which its duplicates need not do.
    func mayMove(_ run: TaskRun, dropsDuplicates: Bool = false) async -> Bool {
        // A copy is signed again, so a replay must not get one. And the next worker may not know of a revocation.
        var verdict = await verdict(of: parts.gates.replay, run)
        if verdict.isPass, case .refuse(let refusal) = parts.gates.admission.check(run) { verdict = .refuse(refusal) }
        if verdict.isPass, dropsDuplicates { verdict = await self.verdict(of: [parts.gates.unique], run) }
        guard verdict.isPass else {
            await parts.verdicts.handle(run, verdict)
            return false
        }
        _ = await parts.runs.release.settle(run, as: .waiting)
        // A slot that an earlier release has reserved for it is not passed on.
        parts.runs.release.release(run.delivery, run.holds)
        return true
    }

    /// Moves messages to the end of their queue, for other workers.
    func giveAway(_ entries: [PriorityDispatch.Entry], lane: Int) async {
        var runs: [TaskRun] = []
        for entry in entries {
            guard let run = slotlessRun(of: entry, lane: lane) else {
                parts.pool.runners.push(entry, lane: lane)
                continue
            }
            if await mayMove(run) { runs.append(run) }
        }
        putBack(await parts.mover.move(runs, toTurnQueue: false))
    }

    private func putBack(_ runs: [TaskRun]) {
        for run in runs {
            guard !parts.broker.isDraining.load(ordering: .relaxed) else {
                parts.broker.giveBack(run.delivery)
                continue
            }
            var entry = PriorityDispatch.Entry(run)
            entry.rank = .due
            parts.pool.runners.push(entry, lane: run.delivery.lane.index)
        }
    }

    /// A message from a delay queue is delayed again, or moved to the turn queue, where it passes all gates.
    private func passOnDelayed(_ entry: PriorityDispatch.Entry, lane: Int) async {
        guard let run = slotlessRun(of: entry, lane: lane) else {
            return parts.broker.giveBack(Delivery(entry, lane: parts.pool.lanes[lane]))
        }
        if case .wait(.until(let eta)) = parts.gates.admission.check(run) {
            return await parts.verdicts.handle(run, .wait(.until(eta)))
        }
        await parts.verdicts.postponement.passOn(run)
    }
}
