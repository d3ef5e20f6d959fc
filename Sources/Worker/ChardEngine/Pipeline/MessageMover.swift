import CeleryProtocol
import ChardIO
import ChardStores
import OrderedCollections
import Synchronization

/// Replaces messages that have not started with copies, in their own queue or in its turn queue.
///
/// Unlike a requeue, that does not mark them as redelivered, and does not count against a quorum queue's delivery limit.
struct MessageMover: EngineComponent {
    private typealias Move = (run: TaskRun, copy: BrokerMessage)

    let resources: EngineResources
    let holdingQueues: BrokerHoldingQueues
    let window = MoveWindow()

    /// Runs one attempt to move messages, when the lane's ``MoveWindow`` has room. Every move must go through it.
    ///
    /// - Parameter attempt: Publishes at most `granted` copies, and puts the acknowledgements into the outbox.
    func attemptMove<Value>(
        of count: Int,
        in lane: Lane,
        _ attempt: (_ granted: Int) async throws -> Value
    ) async rethrows -> Value {
        defer { outbox.flush() }
        guard resources.tokens.needsClaims, celery.workerStore == nil else { return try await attempt(count) }
        let granted = await window.acquire(upTo: count, lane: lane.index)
        defer { window.release(granted, lane: lane.index) }
        let value = try await attempt(granted)
        // The thread sends the outbox in the turn in which it replies.
        await broker.waitForRequests()
        return value
    }

    /// A shutdown does not wait to move the messages of a delay queue. If they are requeued, the broker moves them.
    func isLeftToBroker(_ run: TaskRun) -> Bool {
        run.delivery.frame.origin == .delayQueue && broker.isDraining.load(ordering: .relaxed)
    }

    /// - Parameter runs: Of one lane, in order.
    /// - Returns: Those that were not moved, which are still this worker's.
    func move(_ runs: [TaskRun], toTurnQueue: Bool) async -> [TaskRun] {
        var left = [Move]()
        var refused = [TaskRun]()
        for (run, token) in zip(runs, await resources.tokens.tokens(ofMoved: runs)) where run.delivery.isCurrent {
            var headers = run.waitingHeaders(clock)
            if run.message.header(ParkedMessage.turnHeader) != nil { headers[ParkedMessage.turnHeader] = .null }
            if run.delivery.isAnnounced, run.message.retries == 0 { headers[TaskMessage.toldHeader] = true }
            guard var copy = try? run.copy(at: context, adding: headers, token: token, mayExpire: false) else {
                refused.append(run)
                continue
            }
            if toTurnQueue { copy.routingKey = ParkedMessage.turns(of: run.delivery.lane.queue.name) }
            left.append((run, copy))
        }
        var delays = Backoff(from: .milliseconds(100), to: .seconds(5))
        var isFirst = true
        while let lane = left.first?.run.delivery.lane {
            let (failures, unsent) = await attempt(left, in: lane, toTurnQueue: toTurnQueue)
            refused += unsent
            if let error = failures.values.first { troubles.note("moving tasks", error, isBypassed: true) }
            // After any other failure, a copy may have arrived.
            let final = failures.filter { isFirst && ($0.value.isRefusal || $0.value.kind == .rejected) }.keys.sorted()
            refused += final.map { left[$0].run }
            left = Set(failures.keys).subtracting(final).sorted().map { (left[$0].run, left[$0].copy.repeated) }
            if !left.isEmpty { await delays.sleep(clock) }
            left.removeAll { !$0.run.delivery.isCurrent }
            isFirst = false
        }
        return refused
    }

    /// Publishes each copy once, and acknowledges the originals of those that have arrived. The failures are by index.
    private func attempt(
        _ moves: [Move],
        in lane: Lane,
        toTurnQueue: Bool
    ) async -> (failures: [Int: BrokerError], unsent: [TaskRun]) {
        var failures: [Int: BrokerError] = [:]
        var unsent: [TaskRun] = []
        var rest = moves.indices[...]
        while !rest.isEmpty {
            await attemptMove(of: rest.count, in: lane) { granted in
                var indices: [Int] = []
                // The broker has requeued the messages of a channel that was closed during the wait.
                for index in rest.prefix(granted) where moves[index].run.delivery.isCurrent {
                    let run = moves[index].run
                    if isLeftToBroker(run) { unsent.append(run) } else { indices.append(index) }
                }
                rest = rest.dropFirst(granted)
                guard !indices.isEmpty else { return }
                let errors = await publish(indices.map { moves[$0].copy }, toTurnQueue ? lane.queue : nil)
                for (position, index) in indices.enumerated() {
                    failures[index] = errors[position]
                    if errors[position] == nil { outbox.append(Outbox.Item(moves[index].run, .acknowledge)) }
                }
            }
        }
        return (failures, unsent)
    }

    /// - Parameter queue: Set if the target may have to be declared, like this queue.
    private func publish(_ copies: [BrokerMessage], _ queue: QueueSettings?) async -> [Int: BrokerError] {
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
