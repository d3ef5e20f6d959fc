import ChardIO
import ChardRedis
import Synchronization

/// Writes a ``Receipt`` beside each result, and removes it when the broker has handled the acknowledgement.
///
/// Receipts are separate batches, so that a Redis that rejects them still stores results. A missing one costs a second run at most.
extension ConsumerLoop {
    /// No batch of results has this token.
    private static let ignoredToken: UInt64 = 0

    var isConfirming: Bool {
        !unremoved.isEmpty || !removing.isEmpty || confirmations.values.contains { !$0.isEmpty }
    }

    func addReceipts(of items: [Outbox.Item]) {
        guard let redis, let commands = results?.commands else { return }
        let receipts = items.compactMap(\.receipt)
        guard !receipts.isEmpty else { return }
        let batch = commands.addReceipts(receipts)
        redis.append(batch.flatMap(\.bytes), replies: batch.count, token: Self.ignoredToken)
    }

    /// The item's acknowledgement is sent in this turn, unless its channel has been closed.
    func awaitConfirmation(of item: Outbox.Item, isCurrent: Bool) {
        guard isCurrent else { return run(item.cleanup.map { [$0] } ?? [], isConfirmed: false) }
        if let old = confirmations[item.lane], old.epoch != item.epoch { abandonConfirmations(of: item.lane) }
        confirmations[item.lane, default: Confirmations(epoch: item.epoch)]
            .add(receipt: redis == nil ? nil : item.receipt, cleanup: item.cleanup)
    }

    /// Call it after acknowledgements were sent. Returns when it wants to be called again.
    func confirmAcknowledgements(_ now: MonotonicTime) -> MonotonicTime {
        var deadline = MonotonicTime.distantFuture
        for index in Array(confirmations.keys) {
            let lane = parts.pool.lanes[index]
            guard confirmations[index]?.epoch == lane.epoch.load(ordering: .relaxed) else {
                abandonConfirmations(of: index)
                continue
            }
            guard let due = confirmations[index]?.due else { continue }
            if due <= now { ping(lane, now) } else { deadline = min(deadline, due) }
        }
        removeReceipts()
        return deadline
    }

    func confirmed(_ channel: UInt16) {
        guard let index = Lane.index(ofChannel: channel), let pending = confirmations[index]?.takeConfirmed() else {
            return
        }
        unremoved += pending.receipts
        run(pending.cleanups, isConfirmed: true)
    }

    /// Handles Redis's reply if it is to a removal. A receipt that stayed could hide a later message.
    func removedReceipts(_ reply: RedisBatchReply) {
        guard let receipts = removing.removeValue(forKey: reply.token), reply.outcome != .answered else { return }
        unremoved += receipts
        parts.broker.waker.wake()
    }

    private func ping(_ lane: Lane, _ now: MonotonicTime) {
        guard let connection = session.connection, channels[lane.index] != nil else {
            return abandonConfirmations(of: lane.index)
        }
        confirmations[lane.index]?.pinged(at: now)
        do throws(BrokerError) {
            try connection.ping(channel: lane.channel)
        } catch {
            session.lose(error)
        }
    }

    private func removeReceipts() {
        guard !unremoved.isEmpty, let redis, let commands = results?.commands else { return }
        let token = takeToken()
        redis.append(commands.removeReceipts(unremoved).bytes, replies: 1, token: token)
        removing[token] = exchange(&unremoved, with: [])
        redis.flush()
    }

    private func abandonConfirmations(of lane: Int) {
        run(confirmations.removeValue(forKey: lane)?.cleanups ?? [], isConfirmed: false)
    }

    private func run(_ cleanups: [Cleanup], isConfirmed: Bool) {
        for cleanup in cleanups { parts.broker.inBackground(parts.site.celery.clock) { await cleanup(isConfirmed) } }
    }
}
