import CeleryProtocol
import ChardIO
import Logging
import Synchronization

/// Takes a message from the runner that has picked it up to its settlement. Start here to read the engine.
///
/// A message passes the gates, runs and is settled, or a gate's verdict sends it to `VerdictHandler`. Both ways end in
/// `HoldReleaser.release`.
package final class Intake: WorkerComponent {
    /// How many messages one call of `announceWaiting` handles. The runners are blocked during that call.
    private static let maxAnnouncements = 200

    package let context: WorkerContext
    let parts: Parts

    /// The components that a message passes, in this order.
    struct Parts: Sendable {
        let pool: WorkerPool
        let overrides: TaskOverrides
        let flow: FlowState
        let broker: ConsumerHandle
        let lines: WaitingLines
        let mover: MessageMover
        let leases: TaskLeases
        let gates: Gates
        let verdicts: VerdictHandler
        let runs: Runs
        let runners: TaskRunners
        let settlement: Settlement
        let embedding: Engine.Options?
    }

    init(_ context: WorkerContext, _ parts: Parts) {
        self.context = context
        self.parts = parts
    }

    /// Handles deliveries on a runner until one suspends. A separate async call for each delivery would add a tenth to
    /// its cost.
    package func handle(
        _ entry: PriorityDispatch.Entry,
        lane queueIndex: Int,
        in task: RunnerTask,
        before next: RunnerPool.Next
    ) async {
        await handleEntry(entry, lane: queueIndex, in: task)
        while !task.hasMoved, let (entry, queueIndex) = next() {
            await handleEntry(entry, lane: queueIndex, in: task)
        }
    }

    /// Decodes a delivery, applies the gates, runs its task and settles it.
    private func handleEntry(_ entry: PriorityDispatch.Entry, lane index: Int, in task: RunnerTask) async {
        task.current = nil
        if entry.rank == .turn { return await handleTurn(entry, lane: index, in: task) }
        var delivery = Delivery(entry, lane: parts.pool.lanes[index])
        // The broker redelivers the messages of a closed connection.
        guard delivery.isCurrent else { return await parts.verdicts.handle(delivery, nil, refusal: nil) }
        let isSerial = delivery.lane.isSerial
        if isSerial, await !PartitionOrder(runs: parts.runs).admit(entry, as: delivery) { return }

        let message: TaskMessage
        do throws(MessageError) {
            message = if let decoded = entry.message { decoded } else { try context.decode(delivery) }
        } catch {
            let lacksKey = error.envelopeFault == .cipher(isTemporary: true)
            if lacksKey, await KeyWait(resources: parts.runs.resources).untilKeyArrives(for: delivery) {
                return await handleEntry(entry, lane: index, in: task)
            }
            return await parts.verdicts.handle(delivery, nil, refusal: .undecodable(error))
        }

        let known = parts.overrides.applied(to: delivery.lane.task(named: message.task))
        let holds = parts.flow.holds(of: delivery, message, known)
        guard let known else { return await parts.verdicts.handle(delivery, holds, refusal: .unknownTask(message)) }
        if known.rules.isLeased { delivery = parts.leases.leasable(delivery, message) }

        let run = TaskRun(delivery: delivery, message: message, known: known, holds: holds)
        if entry.passed != GateRecord() { run.state.withLock { $0.passed = entry.passed } }
        if isSerial { PartitionOrder(runs: parts.runs).block(behind: run) }
        if !parts.gates.mayApply(to: run) {
            enter(run, in: task)
        } else if await !passGates(run, in: task) {
            return
        }
        if known.rules.blocks { parts.pool.runners.willBlock() }

        await process(run)
        // The partition's next task waits for this acknowledgement, so it does not wait for a batch.
        if isSerial { parts.runs.outbox.flush() }
    }

    /// Handles a line's turn that has got a slot. If the line can move, its first message runs in that slot.
    @inline(never)
    private func handleTurn(_ request: PriorityDispatch.Entry, lane queueIndex: Int, in task: RunnerTask) async {
        var first: PriorityDispatch.Entry?
        if let turn = request.turn { first = await parts.lines.answer(turn) }
        var contest = request.contest
        if let start = contest?.start { contest?.unused = .nanoseconds(clock.now.nanoseconds(since: start)) }

        if var entry = first {
            entry.contest = contest
            return await handleEntry(entry, lane: queueIndex, in: task)
        }
        if let contest { parts.pool.runners.charge(contest, lane: queueIndex) }
        parts.pool.runners.finished(lane: queueIndex)
    }

    /// Registers the task as running, so that it can be stopped.
    @inline(__always)
    private func enter(_ run: TaskRun, in task: RunnerTask) {
        if let turn = run.delivery.turn { parts.lines.releaseUnused(turn) }
        task.adopt(run)
        parts.runs.running.insert(run)
    }

    /// Applies the entry gates and then the start gates. Returns false if the task must not start now.
    @inline(never)
    private func passGates(_ run: TaskRun, in task: RunnerTask) async -> Bool {
        run.pause()
        let verdict = await check(run, against: parts.gates.entry)
        guard case .pass = verdict else {
            await parts.verdicts.handle(run, verdict)
            return false
        }
        enter(run, in: task)

        if parts.gates.start.contains(where: { $0.applies(to: run) }) {
            let mayStart = await parts.pool.runners.uncancelled { [self] in
                let verdict = await self.check(run, against: parts.gates.start)
                if case .pass = verdict { return true }
                await parts.verdicts.handle(run, verdict)
                return false
            }
            guard mayStart else { return false }
        }

        if run.message.eta != nil { parts.verdicts.postponement.noteStart(of: run.message) }
        run.begin()
        return true
    }

    /// Applies gates in order, and returns the first verdict that is not `pass`.
    func check(_ run: TaskRun, against gates: [any Gate]) async -> Verdict {
        for gate in gates where gate.applies(to: run) {
            do {
                let verdict = try await gate.check(run)
                guard case .pass = verdict else { return verdict }
            } catch {
                return Verdict(after: error, checking: run, celery.troubles)
            }
        }
        return .pass
    }

    /// Runs the task and settles it, within its span if runs are traced.
    @inline(__always)
    private func process(_ run: TaskRun) async {
        let runs = parts.runs
        let settlement = parts.settlement
        parts.embedding?.started(run.message.id)
        if runs.isTraced { runs.beginSpan(of: run) }
        guard runs.isTraced else { return await settlement.settle(run, await execute(run)) }
        await runs.inTrace(of: run) { await settlement.settle(run, await execute(run)) }
    }

    @inline(__always)
    private func execute(_ run: TaskRun) async -> RunReport {
        if let runner = parts.runners.other(for: run.known) { return await runner.execute(run) }
        return await parts.runners.threads.execute(run)
    }

    /// Emits `task-received` for messages that have waited briefly for a slot. Most never wait, and are announced when
    /// they start.
    package func announceWaiting() {
        parts.pool.runners.announceWaiting(limit: Self.maxAnnouncements) { entry, queueIndex in
            let delivery = Delivery(entry, lane: parts.pool.lanes[queueIndex])
            guard let message = try? context.decode(delivery) else { return }
            if message.isCheapToKeep(with: entry) { entry.message = message }
            guard let task = delivery.lane.task(named: message.task), task.rules.sendsEvents else { return }
            guard message.isNewToMonitors else { return }
            parts.runs.events.received(message, from: delivery.lane.queue.name)
        }
    }
}

extension TaskMessage {
    /// Whether monitors need a `task-received` event for the message. One that waits for a server is only checked, and
    /// stays a retry for monitors until that server is back.
    var isNewToMonitors: Bool { awaitedServer == nil && (!isTold || retries > 0) }

    /// Whether the decoded message may be kept while it waits. False if that would keep a large second body in memory.
    func isCheapToKeep(with entry: PriorityDispatch.Entry) -> Bool {
        let maxSmallBodySize = 16_384
        if case .json(let bytes, _, _, _) = body {
            return bytes.count == entry.batch.bytes.count || bytes.count <= maxSmallBodySize
        }
        return entry.batch.deliveries[entry.index].body.count <= maxSmallBodySize && header("compression") == nil
    }
}
