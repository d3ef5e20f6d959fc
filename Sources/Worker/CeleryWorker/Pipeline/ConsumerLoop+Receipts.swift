import ChardIO
import ChardRedis
import Synchronization

/// Writes a ``Receipt`` beside each result, and removes it when the broker has handled the acknowledgement.
///
/// Receipts are separate batches, so that a Redis that rejects them still stores results. A missing one costs a second
/// run at most.
extension ConsumerLoop {
    /// The tokens of the batches that add receipts. No other batch has them.
    private static let addingToken: UInt64 = 0
    private static let forcingToken = UInt64.max

    var isConfirming: Bool { !removing.isEmpty || acknowledgements.isConfirming }

    func addReceipts(of items: [Outbox.Item]) {
        guard let redis, let results else { return }
        let receipts = items.compactMap(\.receipt)
        guard !receipts.isEmpty else { return }
        let batch = results.commands.addReceipts(receipts)
        redis.append(batch.commands, replies: batch.replies, token: Self.addingToken)
        // This cannot wait for the rejection, because a late receipt could follow its own removal.
        guard areReceiptsRejected else { return }
        let forced = results.client.fullServer.forceEach(batch.commands, .force)
        redis.append(forced, replies: batch.replies, token: Self.forcingToken)
    }

    /// Asks the broker to confirm the acknowledgements that were sent, and removes the confirmed receipts. Returns when
    /// it should be called again.
    func confirmAcknowledgements(_ now: MonotonicTime) -> MonotonicTime {
        defer { removeReceipts() }
        do throws(BrokerError) {
            return try acknowledgements.confirm(on: session.connection, now: now, isOpen: consumers.isOpen)
        } catch {
            session.lose(error)
            return now
        }
    }

    /// Handles a reply to a batch of receipts. A failed removal is repeated, because a receipt that stayed could hide a
    /// later message.
    func handleReceipts(_ reply: RedisBatchReply) {
        if reply.token == Self.addingToken {
            areReceiptsRejected = results?.client.fullServer.noteRejection(reply.firstError) == true
        }
        guard let receipts = removing.removeValue(forKey: reply.token), reply.outcome != .answered else { return }
        acknowledgements.confirmedReceipts += receipts
        parts.broker.waker.wake()
    }

    private func removeReceipts() {
        let receipts = exchange(&acknowledgements.confirmedReceipts, with: [])
        guard !receipts.isEmpty, let redis, let commands = results?.commands else { return }
        let token = takeToken()
        redis.append(commands.removeReceipts(receipts), replies: 1, token: token)
        removing[token] = receipts
        redis.flush()
    }
}
