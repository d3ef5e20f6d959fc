import CeleryProtocol
import ChardIO
import ChardStores
import OrderedCollections
import Synchronization

/// Replaces messages that have not started with copies, in their own queue or in its turn queue.
///
/// Unlike a requeue, that does not mark them as redelivered, and does not count against a quorum queue's delivery
/// limit. Use it only if ``WorkerPool/mayMove``.
struct MessageMover: EngineComponent {
    private typealias Move = (run: TaskRun, copy: BrokerMessage)

    /// The result of publishing some copies once.
    private struct AttemptResult {
        /// The errors of the moves that have failed, by the index of the move.
        var failures: [Int: BrokerError] = [:]
        /// The runs that a shutdown leaves to the broker.
        var unsent: [TaskRun] = []
    }

    let resources: EngineResources
    let holdingQueues: BrokerHoldingQueues

    /// Whether a message should be requeued instead of moved. A shutdown does not wait to move the messages of a delay
    /// queue, because the broker moves them if they are requeued. Nor does it begin a move that a kill could double.
    func isLeftToBroker(_ run: TaskRun) -> Bool {
        (run.delivery.frame.origin == .delayQueue || !pool.mayMove) && broker.isDraining.load(ordering: .relaxed)
    }

    /// Replaces messages with copies, and retries until each copy is confirmed or its message has been requeued.
    ///
    /// - Parameter runs: Runs of one queue, in order.
    /// - Returns: The runs that were not moved, whose messages still belong to this worker.
    func move(_ runs: [TaskRun], toTurnQueue: Bool) async -> [TaskRun] {
        guard !pool.alarm.isActive else { return runs }
        var pending: [Move] = []
        var unmoved: [TaskRun] = []
        for (run, token) in zip(runs, await resources.tokens.tokens(ofMoved: runs)) where run.delivery.isCurrent {
            if let copy = makeCopy(of: run, token: token, toTurnQueue: toTurnQueue) {
                pending.append((run, copy))
            } else {
                unmoved.append(run)
            }
        }

        return unmoved + (await publishUntilConfirmed(pending, toTurnQueue: toTurnQueue))
    }

    /// Returns the runs whose copies were rejected or not sent.
    ///
    /// - Parameter isRepeat: Whether the copies have been sent before.
    private func publishUntilConfirmed(_ moves: [Move], toTurnQueue: Bool, isRepeat: Bool = false) async -> [TaskRun] {
        var pending = moves
        var unmoved: [TaskRun] = []
        var backoff = Backoff(from: .milliseconds(100), to: .seconds(5))
        var isFirstAttempt = !isRepeat
        while let lane = pending.first?.run.delivery.lane {
            let result = await publishOnce(pending, in: lane, toTurnQueue: toTurnQueue)
            unmoved += result.unsent
            if let error = result.failures.values.first { troubles.note("moving tasks", error, isBypassed: true) }

            var retries: [Move] = []
            for (index, move) in pending.enumerated() {
                guard let error = result.failures[index] else { continue }
                if mayStay(move, after: error, isFirstAttempt: isFirstAttempt) {
                    unmoved.append(move.run)
                } else {
                    retries.append((move.run, move.copy.repeated))
                }
            }

            if !isRepeat, !retries.isEmpty, pool.alarm.isActive {
                finishBlockedMove(of: retries.count, in: lane) { [retries] in
                    let rest = await publishUntilConfirmed(retries, toTurnQueue: toTurnQueue, isRepeat: true)
                    for run in rest { broker.giveBack(run.delivery) }
                }
                break
            }
            if !retries.isEmpty { await backoff.sleep(clock) }
            pending = retries.filter { $0.run.delivery.isCurrent }
            isFirstAttempt = false
        }
        return unmoved
    }

    /// Whether a message may stay in this worker after its copy has failed. After most failures, the copy may have
    /// arrived.
    private func mayStay(_ move: Move, after error: BrokerError, isFirstAttempt: Bool) -> Bool {
        if isFirstAttempt, error.isRefusal || error.kind == .rejected { return true }
        return resources.tokens.takeBack(move.run, from: move.copy, after: error, isFirstAttempt: isFirstAttempt)
    }

    /// Returns nil if the message cannot be copied.
    private func makeCopy(of run: TaskRun, token: MessageToken?, toTurnQueue: Bool) -> BrokerMessage? {
        var headers = run.waitingHeaders(clock)
        if run.message.header(ParkedMessage.turnHeader) != nil { headers[ParkedMessage.turnHeader] = .null }
        if run.delivery.isAnnounced, run.message.retries == 0 { headers[TaskMessage.toldHeader] = true }

        guard var copy = try? run.copy(at: context, adding: headers, token: token, mayExpire: false) else { return nil }
        if toTurnQueue { copy.routingKey = ParkedMessage.turns(of: run.delivery.lane.queue.name) }
        return copy
    }

    /// Publishes each copy once, and acknowledges the originals of those that have arrived.
    private func publishOnce(_ moves: [Move], in lane: Lane, toTurnQueue: Bool) async -> AttemptResult {
        var result = AttemptResult()
        var indices: [Int] = []
        for (index, move) in moves.enumerated() where move.run.delivery.isCurrent {
            if isLeftToBroker(move.run) { result.unsent.append(move.run) } else { indices.append(index) }
        }
        guard !indices.isEmpty else { return result }

        let errors = await publish(indices.map { moves[$0].copy }, declaringLike: toTurnQueue ? lane.queue : nil)
        for (position, index) in indices.enumerated() {
            result.failures[index] = errors[position]
            if errors[position] == nil { outbox.append(Outbox.Item(moves[index].run, .acknowledge)) }
        }
        outbox.flush()
        return result
    }

    /// Publishes copies, and returns the failures by index.
    ///
    /// - Parameter queue: The queue whose settings the target gets if it has to be declared. Nil if the target exists.
    private func publish(_ copies: [BrokerMessage], declaringLike queue: QueueSettings?) async -> [Int: BrokerError] {
        var failures: PublishConfirms.Failures
        if let queue {
            do throws(BrokerError) {
                failures = try await holdingQueues.put(copies.map { ($0, queue) })
            } catch {
                failures = copies.indices.map { ($0, error) }
            }
        } else {
            failures = await celery.publisher.failures(of: copies, timeout: configuration.broker.publishTimeout)
        }
        return Dictionary(failures.map { ($0.index, $0.error) }) { first, _ in first }
    }
}

extension EngineComponent {
    /// Continues the move of messages that an alarm has blocked, and that cannot be taken back. They hold up neither
    /// other messages nor a shutdown, so use it only if ``WorkerPool/mayMove``.
    func finishBlockedMove(of count: Int, in lane: Lane, _ move: @escaping @Sendable () async -> Void) {
        pool.changeUnmovedCount(by: count, in: lane)
        broker.inBackground(clock) { [pool] in
            await move()
            pool.changeUnmovedCount(by: -count, in: lane)
        }
    }
}

extension Celery {
    /// Whether a move survives a kill. A worker that is killed between the publish and the acknowledgement leaves both
    /// the message and its copy in the broker, and only Redis can distinguish them from two identical messages.
    var movesSafely: Bool { broker.capabilities.contains(.deduplication) || workerStore != nil }
}
