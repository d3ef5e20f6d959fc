import CeleryProtocol
import ChardIO
import Logging
import Synchronization

/// The life of a message, from the runner that took it to its settlement. Read this first.
///
/// Each thing that may keep a task from beginning, or that it needs beside its body, is a part of its own behind one call.
final class Intake: WorkerPart {
    let site: WorkerSite
    let parts: Parts

    /// Whom the life of a message leads to, in this order.
    struct Parts: Sendable {
        let pool: WorkerPool
        let revocations: Revocations
        let overrides: TaskOverrides
        let refusals: Refusals
        let postponement: Postponement
        let flow: FlowKeeper
        let rates: RateGate
        let leases: TaskLeases
        let redelivery: Redelivery
        let runs: Runs
        let events: EventSink
        let log: RunLog
        let outbox: Outbox
        let services: TaskServices
        let settlement: Settlement
        let python: PythonRunner?
    }

    init(_ site: WorkerSite, _ parts: Parts) {
        self.site = site
        self.parts = parts
    }

    /// Handles a delivery on a runner, and those after it until one suspends: each async call would cost as much as a tenth of what
    /// is done for one.
    func handle(
        _ entry: PriorityDispatch.Entry,
        lane: Int,
        in task: RunnerTask,
        before next: RunnerPool.Next
    ) async {
        await handle(entry, lane: lane, in: task)
        while !task.hasMoved, let (entry, lane) = next() { await handle(entry, lane: lane, in: task) }
    }

    /// Admits a delivery, runs it, settles it.
    private func handle(_ entry: PriorityDispatch.Entry, lane index: Int, in task: RunnerTask) async {
        var delivery = Delivery(entry, lane: parts.pool.lanes[index])
        task.current = nil
        // What came over a connection that is gone, the broker delivers again.
        guard delivery.isCurrent else {
            parts.flow.releasePlace(of: delivery)
            return parts.pool.runners.finished(lane: index)
        }
        switch admit(delivery) {
        case .run(let message, let known):
            // What holds it back has taken it, or dropped it.
            var flowHold: FlowHold?
            if parts.flow.concerns(known) {
                flowHold = await parts.flow.mayPass(delivery, message, known)
                if flowHold == nil { return }
            } else {
                parts.flow.releasePlace(of: delivery)
            }
            if let limit = parts.rates.limits.limit(of: known),
                await !parts.rates.mayStart(delivery, message, at: limit)
            {
                if let slot = flowHold?.slot { parts.flow.slots.leave(slot, delivery.lane) }
                return
            }
            if known.rules.isLeased { delivery = parts.leases.leasable(delivery, message) }
            let run = TaskRun(delivery: delivery, message: message, known: known, flow: flowHold)
            task.adopt(run)
            parts.runs.running.insert(run)
            if known.rules.blocks { parts.pool.runners.willBlock() }
            await process(run)
        case .later(let message, let eta):
            parts.flow.releasePlace(of: delivery)
            await parts.postponement.postpone(delivery, message, until: eta)
        case .turnAway(let refusal):
            parts.flow.releasePlace(of: delivery)
            await parts.refusals.turnAway(delivery, refusal)
        }
    }

    /// Decodes a delivery and decides what to do with it.
    private func admit(_ delivery: Delivery) -> Admission {
        do throws(MessageError) {
            let message = try site.decode(delivery)
            return Admission.decide(
                message,
                task: parts.overrides.applied(to: delivery.lane.tasks[message.task]),
                now: message.needsClock ? WallClock.microseconds : 0,
                revocation: parts.revocations.revocation(of: message)
            )
        } catch {
            return .turnAway(.undecodable(error))
        }
    }

    @inline(__always)
    private func process(_ run: TaskRun) async {
        let (runs, settlement) = (parts.runs, parts.settlement)
        if run.delivery.hold != nil || run.isRepeat {
            guard await parts.pool.runners.uncancelled({ await self.mayBegin(run) }) else {
                runs.stuck.ended(run)
                // Whoever has claimed it, because it was revoked meanwhile, also finishes it.
                if run.claimSettlement() { runs.finish(run) }
                return
            }
            run.begin()
        }
        if runs.isTraced { runs.beginSpan(of: run) }
        if run.known.rules.isPython { return await processInPython(run) }
        parts.events.started(run, traceID: runs.isTraced ? run.span?.traceID : nil)
        // Celery's early acknowledgement: the message is gone before the task begins.
        if run.known.rules.delivery == .atMostOnce { parts.outbox.answer(run.delivery, .acknowledge) }
        parts.log.received(run)
        if site.configuration.worker.trackStarted { await parts.services.storeStarted(run) }
        guard runs.isTraced else { return await settlement.settle(run, await execute(run)) }
        await runs.inTrace(of: run) { await settlement.settle(run, await execute(run)) }
    }

    /// The task counts as started, and is acknowledged early, only when a child has it.
    @inline(never)
    private func processInPython(_ run: TaskRun) async {
        guard let python = parts.python else { return }
        let outcome = await python.execute(run)
        parts.runs.stuck.ended(run)
        await parts.settlement.settle(run, outcome)
    }

    /// Whether a run that must ask first is to begin.
    private func mayBegin(_ run: TaskRun) async -> Bool {
        if let hold = run.delivery.hold { return await parts.leases.take(hold, run) }
        // Others run the same task under the same id, each for itself.
        guard run.delivery.lane.queue.broadcast == nil else { return true }
        guard await parts.redelivery.mayStart(run) else { return false }
        return !run.state.withLock(\.isSettled)
    }

    @inline(__always)
    private func execute(_ run: TaskRun) async -> Outcome {
        let outcome =
            run.known.rules.pool == .processes
            ? await parts.pool.processes.execute(run)
            : await Execution.execute(run, TaskContext(run: run, services: parts.services))
        parts.runs.stuck.ended(run)
        return outcome
    }

    /// Tells monitors of messages that wait for a slot, once they have waited for a moment: most never do, and are
    /// announced when they start.
    func announceWaiting() {
        // The runners wait meanwhile: a few at a time.
        parts.pool.runners.announceWaiting(limit: 200) { entry, lane in
            let delivery = Delivery(entry, lane: parts.pool.lanes[lane])
            guard let message = try? site.decode(delivery), delivery.lane.tasks[message.task]?.rules.sendsEvents == true
            else { return }
            parts.events.received(message, from: delivery.lane.queue.name)
        }
    }
}

extension TaskMessage {
    /// Whether the time decides what to do with it.
    fileprivate var needsClock: Bool { eta != nil || expires != nil }
}
