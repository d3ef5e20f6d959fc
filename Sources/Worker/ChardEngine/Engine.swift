package import CeleryProtocol
import ChardChildProcesses
import ChardIO
import Synchronization

/// A worker's pipeline without its connections. The caller plays the broker: it gives a
/// ``ConsumerDriver`` a connection, delivers messages, and takes the results and acknowledgements. `ConsumerLoop` does
/// the same with sockets.
package final class Engine: Sendable {
    package struct Options: Sendable {
        /// Whether work happens only in `step`, instead of on threads.
        package var isStepped = false
        /// Called with the task's id when its body is about to run.
        package var started: @Sendable (String) -> Void = { _ in }
        /// Called when an attempt has been settled.
        package var ended: @Sendable (String, Outcome) -> Void = { _, _ in }
        /// Whether the engine gets a single message, so that a partition has no order to keep.
        package var hasOneMessage = false
        /// A substitute for the processes of a Python app.
        var python: (any PythonHost & PythonExecutor)?

        package init() {}
    }

    /// An ack or a nack for the broker.
    package struct Answer: Sendable {
        package let lane: Int
        package let tag: UInt64
        package let requeues: Bool
        /// The receipt to remove when the broker has handled the ack.
        package let receipt: UInt64?
        /// The cleanup to call when the broker has handled the ack.
        package let cleanup: Cleanup?
    }

    /// What the engine has produced since the last call of `takeOutput`.
    package struct Output: Sendable {
        /// The states to store before the acks and nacks are sent.
        package var documents: [ResultDocument] = []
        package var receipts: [UInt64] = []
        package var answers: [Answer] = []
    }

    private let core: Pipeline

    /// - Parameter queues: The queues that the engine consumes.
    package init(_ celery: Celery, queues: [QueueSettings], nodename: String? = nil, options: Options) throws {
        var configuration = celery.configuration
        configuration.consumedQueues = queues
        try celery.registry.check()
        let core = try Pipeline(
            celery: celery,
            configuration: configuration,
            nodename: nodename ?? Hostname.nodename(configuration.worker.hostname),
            logger: celery.logger,
            embedding: options
        )
        self.core = core
        core.pool.runners.connect(
            handle: { entry, queueIndex, task, next in
                await core.intake.handle(entry, lane: queueIndex, in: task, before: next)
            },
            idle: {}
        )
    }

    deinit { core.pool.runners.stop() }

    // MARK: The broker's side

    /// Delivers a message of the queue with the index `queueIndex`.
    package func deliver(
        _ message: BrokerMessage,
        redelivered: Bool,
        origin: BrokerDelivery.Origin = .queue,
        tag: UInt64,
        lane queueIndex: Int
    ) {
        let lanes = core.pool.lanes.all
        let batch = DeliveryBatch.single(
            message,
            redelivered: redelivered,
            origin: origin,
            channel: lanes[queueIndex].channel,
            tag: tag
        )
        core.intake.receive(batch, lanes: lanes)
    }

    package var hasRequests: Bool { core.broker.hasRequests }

    /// The requests for a ``ConsumerDriver``.
    package func takeRequests() -> [ConsumerHandle.Request] { core.broker.takeRequests() }

    /// Replies to a fetch that its queue is empty.
    package func fetchedNothing(_ id: UInt32) { core.broker.fetches.answer(id, .nothing) }

    /// Screens the messages that wait for a slot, or yields them to other workers. Returns when it should be called
    /// again.
    package func lookAtWaiting() -> MonotonicTime { min(core.screening.look(), core.prefetchWatch.look()) }

    /// Handles a message in a child of the current Swift task, so that its body sees the caller's task-local values.
    package func handle(
        _ message: BrokerMessage,
        redelivered: Bool,
        tag: UInt64,
        lane queueIndex: Int
    ) -> Task<Void, Never> {
        let entry = makeEntry(for: message, redelivered: redelivered, tag: tag, lane: queueIndex)
        let task = RunnerTask(isSuspended: true)
        core.pool.runners.resumed(lane: queueIndex)
        let handle = Task { [core] in await core.intake.handle(entry, lane: queueIndex, in: task, before: { nil }) }
        task.belongs(to: handle)
        return handle
    }

    private func makeEntry(
        for message: BrokerMessage,
        redelivered: Bool,
        tag: UInt64,
        lane index: Int
    ) -> PriorityDispatch.Entry {
        let lane = core.pool.lanes[index]
        let batch = DeliveryBatch.single(message, redelivered: redelivered, channel: lane.channel, tag: tag)
        let epoch = lane.epoch.load(ordering: .relaxed)
        return PriorityDispatch.Entry(batch: batch, index: 0, epoch: epoch, receivedAt: core.clock.now)
    }

    /// Creates the tracker of acknowledgements, for a caller that plays the broker's side of a connection.
    package func makeAcknowledgements() -> Acknowledgements {
        Acknowledgements(core.pool, core.broker, core.resources.records)
    }

    package var runHolder: RunHolder { core.resources.records.holder }

    package func makeConsumers(_ acknowledgements: Acknowledgements) -> ConsumerDriver {
        ConsumerDriver(core.pool, core.broker, acknowledgements, intake: core.intake, flow: core.flow)
    }

    /// Takes the states to store, and the acks and nacks to send after that.
    package func takeItems() -> (documents: [ResultDocument], items: [Outbox.Item]) {
        guard let batch = core.outbox.take() else { return ([], []) }
        return (batch.documents, batch.ready + batch.items)
    }

    /// Like `takeItems`, for a caller that simulates no connection. It drops the items of closed channels.
    package func takeOutput() -> Output {
        let (documents, items) = takeItems()
        var output = Output(documents: documents, receipts: items.compactMap(\.receipt))
        output.answers = items.compactMap { item in
            guard item.answer != .none, core.pool.lanes[item.lane].epoch.load(ordering: .relaxed) == item.epoch else {
                cleanUp(item.cleanup, isConfirmed: false)
                return nil
            }
            return Answer(
                lane: item.lane,
                tag: item.tag,
                requeues: item.answer == .requeue,
                receipt: item.receipt,
                cleanup: item.cleanup
            )
        }
        return output
    }

    package func cleanUp(_ cleanup: Cleanup?, isConfirmed: Bool) {
        if let cleanup { core.broker.inBackground(core.clock) { await cleanup(isConfirmed) } }
    }

    /// Reports a lost connection, after which the broker has requeued everything that was not acknowledged.
    package func connectionLost() {
        for lane in core.pool.lanes.all { lane.epoch.add(1, ordering: .relaxed) }
        _ = core.intake.removeWaiting(lane: nil)
        core.broker.fetches.abandon(lane: nil)
        core.settlement.connectionLost()
    }

    // MARK: Running

    /// Does one piece of work of a stepped engine. Returns false if there was none.
    package func step() -> Bool {
        guard core.pool.runners.step() else { return false }
        core.broker.changes.notify()
        return true
    }

    /// Follows pauses and renews holds, until it is cancelled.
    package func keepFlow() async {
        await core.flow.start()
        await core.flow.run()
    }

    /// Renews leases and requeues the tasks of dead workers, until it is cancelled.
    package func keepLeases() async { await core.leases.keep() }

    /// Renews the records of runs and reports the runs of dead workers, until it is cancelled.
    package func keepRecords(isAlive: @escaping LostRunSearch.Probe) async { await core.lostRuns.run(isAlive: isAlive) }

    /// Whether the engine has no message, and nothing left to release.
    package var isIdle: Bool {
        let counts = core.pool.runners.counts
        return counts.running == 0 && counts.waiting == 0 && counts.jobs == 0
            && !core.broker.hasWorkWithoutSlot
            && core.pool.heldCount.load(ordering: .relaxed) == 0
    }

    /// Whether a task is running, or holds something until its code has stopped.
    package var hasRuns: Bool { core.runs.running.count > 0 }

    package func revoke(_ ids: [String], terminate: Bool) {
        core.revocations.revoke(ids)
        for run in core.runs.running.all where terminate && ids.contains(run.message.id) {
            core.settlement.end(run, .terminated(signal: SignalName.kill), as: .revoked(reason: "terminated"))
        }
    }

    /// Applies the time limits as if each running task had run for this long.
    package func checkTimeLimits(elapsed: Duration) {
        for run in core.runs.running.all { core.settlement.checkTimeLimits(of: run, elapsed: elapsed.nanoseconds + 1) }
    }

    /// Begins a graceful shutdown.
    package func drain() {
        core.broker.isDraining.store(true, ordering: .relaxed)
        core.broker.submit(.drain {})
    }

    /// Returns parked and delayed tasks to their queues. See `WaitingTaskReturn`.
    package func returnWaitingTasks() async { await core.flow.waitingTasks.run() }

    /// Cancels a queue's consumer, as `cancel_consumer` does for a queue that is not paused.
    package func cancelConsumer(lane queueIndex: Int) async {
        core.pool.cancel(core.pool.lanes[queueIndex])
        await core.flow.waitingTasks.run(afterCancelling: core.pool.lanes[queueIndex])
    }

    /// Stops all running tasks, as at the end of the grace period.
    package func interrupt() {
        for run in core.runs.running.all { run.stop(.shutdown) }
    }
}

extension Celery {
    /// Whether a task with this name is registered.
    package func knows(_ task: String) -> Bool { registry[task] != nil }
}
