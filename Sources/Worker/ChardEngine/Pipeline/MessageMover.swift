import CeleryProtocol
import ChardIO
import OrderedCollections

/// Replaces messages that have not started with copies, in their own queue or in its turn queue.
///
/// Unlike a requeue, that does not mark them as redelivered, and does not count against a quorum queue's delivery limit.
struct MessageMover: EngineComponent {
    let resources: EngineResources
    let holdingQueues: BrokerHoldingQueues

    /// - Parameter runs: Of one lane, in order.
    /// - Returns: Those that the broker has refused, which are still this worker's.
    func move(_ runs: [TaskRun], toTurnQueue: Bool) async -> [TaskRun] {
        var (left, refused) = ([(run: TaskRun, copy: BrokerMessage)](), [TaskRun]())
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
        var (delays, isFirst) = (Backoff(from: .milliseconds(100), to: .seconds(5)), true)
        while let queue = left.first?.run.delivery.lane.queue {
            let failures = await publish(left.map(\.copy), toTurnQueue ? queue : nil)
            for (index, one) in left.enumerated() where failures[index] == nil {
                outbox.append(Outbox.Item(one.run, .acknowledge))
            }
            outbox.flush()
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
