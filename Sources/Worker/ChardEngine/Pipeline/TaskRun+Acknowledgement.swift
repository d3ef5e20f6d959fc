import CeleryProtocol
import Synchronization

/// Work that runs once after a message's acknowledgement. If `isConfirmed` is true, the message will not be delivered
/// again, and the data that is stored under its identity must be removed.
package typealias Cleanup = @Sendable (_ isConfirmed: Bool) async -> Void

extension TaskRun {
    /// The identity of the run's message. It is computed each time, because most runs need it at most once.
    var identity: MessageIdentity {
        var identity = MessageIdentity(message, queue: delivery.lane.queue.name)
        identity.tag = message.hasToken ? ownToken?.tag ?? 0 : delivery.frame.senderTag
        return identity
    }

    /// The token that the message came with.
    var ownToken: MessageToken? {
        if message.hasToken { return MessageToken(text: message.tokenText) }
        return delivery.frame.senderTag == 0 ? nil : MessageToken(senderTag: delivery.frame.senderTag)
    }

    /// The token that distinguishes the copies of a message that was sent again. It is not part of the message's
    /// identity.
    var resendToken: MessageToken? {
        guard message.isAgain, !message.hasToken else { return nil }
        return MessageToken(text: message.header(TaskMessage.resendTokenHeader)?.stringValue)
    }

    /// Whether what the run sends may have been sent by an earlier delivery of its message.
    var mayRepeat: Bool { isRepeat && !state.withLock { $0.isIDReused } }

    /// Runs `cleanup` when the broker has handled the message's acknowledgement. If that was sent earlier, it runs when
    /// the run ends.
    func afterAcknowledgement(_ cleanup: @escaping Cleanup) { state.withLock { $0.cleanups.append(cleanup) } }

    func takeCleanup() -> Cleanup? { state.withLock { $0.takeCleanup() } }

    /// Marks a message that was acknowledged when its task started, so that its cleanup does not wait for the broker.
    func markFinal() {
        if delivery.hold != nil || delivery.isCurrent { state.withLock { $0.isFinal = true } }
    }
}

extension TaskRun.State {
    mutating func takeRecordName() -> String? {
        isAcknowledged && rare.recordName != nil ? rare.recordName.take() : nil
    }

    mutating func takeCleanup() -> Cleanup? {
        guard !cleanups.isEmpty else { return nil }
        let all = exchange(&cleanups, with: [])
        return { isConfirmed in
            for cleanup in all { await cleanup(isConfirmed) }
        }
    }
}

extension Outbox.Item {
    /// - Parameter hasReceipt: Whether a redelivery must be skipped. See ``Receipt``.
    init(_ run: TaskRun, _ answer: SettlementPlan.Answer, hasReceipt: Bool = false) {
        self.init(run.delivery, answer)
        if run.known.rules.delivery == .atMostOnce {
            record = run.state.withLock { $0.takeRecordName() }.map { RunRecord(name: $0) }
        }
        guard self.answer == .acknowledge || self.answer == .reject else { return }
        cleanup = run.takeCleanup()
        if hasReceipt, run.delivery.lane.queue.broadcast == nil { receipt = run.identity.receipt }
    }

    /// This item without its ack or nack, for a message whose channel has closed. Its cleanup still runs.
    var withdrawn: Self { Self(lane: lane, epoch: epoch, tag: tag, answer: .none, cleanup: cleanup, record: record) }
}
