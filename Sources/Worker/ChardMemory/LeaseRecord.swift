import ChardClient
import ChardStores

/// The lease of one task ID and retry count, as `MemoryLeases` stores it. Times are in milliseconds.
struct LeaseRecord: Sendable {
    enum Phase {
        /// A worker runs the task.
        case held
        /// A worker is publishing the message again.
        case moving
        /// The broker has the message again.
        case queued
        /// The attempt is over.
        case ended
    }

    var phase = Phase.ended
    /// The request with which the lease was last taken. It contains the message.
    var request: Lease.Request
    /// Grows with each change of the holder, so that an earlier holder's requests can be rejected.
    var fence = 0
    var starts = 0
    /// When another worker may take the lease away.
    var expiry = 0
    /// Whether a SUCCESS was stored under the task's ID before the holder's message began.
    var isIDReused = false
    /// Whether the holder has stored its own SUCCESS.
    var hasStoredSuccess = false
    /// When the lease took over each message whose acknowledgement is not confirmed yet, by the message's digest.
    var receipts: [UInt64: Int] = [:]
    /// The fences of the copies that were still in the broker when another message took the lease.
    var queuedCopies: Set<Int> = []

    var isInUse: Bool { phase == .held || phase == .moving }

    func isHeld(by lease: Lease) -> Bool { phase == .held && fence == lease.fence }
}

extension LeaseRecord {
    /// Whether a message may compete for a lease, judging by where it came from.
    enum Admission {
        /// - Parameters:
        ///   - starts: How often the message has been started before.
        ///   - resumes: Whether the message is the lease's own, which comes back from the broker.
        case admitted(starts: Int, resumes: Bool)
        case denied(Lease.Acquisition)
        /// The lease has already taken this message over. It is a duplicate, and its receipt is to be renewed.
        case hasReceipt

        /// The admission of a message that has not been started under a lease.
        static let firstStart = admitted(starts: 0, resumes: false)
    }

    /// The reply to the request that holds the lease.
    var acquisition: Lease.Acquisition { .taken(fence: fence, starts: starts, isIDReused: isIDReused) }

    /// Rejects duplicates, and messages whose task has succeeded.
    ///
    /// - Parameter isStored: Whether the record existed before this request.
    func admission(of request: Lease.Request, isStored: Bool, hasSucceeded: Bool, now: Int) -> Admission {
        switch request.origin {
        case .new:
            return .firstStart
        case .resent:
            if hasSucceeded { return .denied(.hasSucceeded) }
            return phase == .ended ? .firstStart : .denied(.isDuplicate)
        case .redelivered:
            return admission(ofRedelivery: request.identity, now: now)
        case .copy(let copyFence, let copyStarts):
            guard isStored else { return .admitted(starts: copyStarts, resumes: true) }
            return admission(ofCopyWithFence: copyFence, starts: copyStarts, hasSucceeded: hasSucceeded)
        }
    }

    private func admission(ofRedelivery message: MessageIdentity, now: Int) -> Admission {
        guard let writtenAt = receipts[message.digest] else { return .firstStart }
        let age = Duration.milliseconds(now - writtenAt)
        guard age < .seconds(Receipt.lifetime) else { return .firstStart }

        // A live worker may be about to remove a recent receipt, so it does not prove a duplicate yet.
        return age < Receipt.confirmationTime ? .denied(.isBusy) : .hasReceipt
    }

    /// Judges a copy that a worker has published when it moved the lease's message.
    private func admission(ofCopyWithFence copyFence: Int, starts copyStarts: Int, hasSucceeded: Bool) -> Admission {
        let isAwaited = (phase == .moving || phase == .queued) && copyFence >= fence
        if isAwaited {
            return hasSucceeded && hasStoredSuccess ? .denied(.hasSucceeded) : .admitted(starts: starts, resumes: true)
        }
        return queuedCopies.contains(copyFence) ? .admitted(starts: copyStarts, resumes: false) : .denied(.isDuplicate)
    }

    /// Makes an admitted request the holder, under a new fence.
    mutating func hold(for request: Lease.Request, earlierStarts: Int, resumes: Bool, now: Int) {
        if case .copy(let copyFence, _) = request.origin {
            fence = max(fence, copyFence)
            queuedCopies.remove(copyFence)
        } else {
            receipts[request.identity.digest] = now
        }
        if !resumes, phase == .queued { queuedCopies.insert(fence) }

        self.request = request
        phase = .held
        fence += 1
        starts = earlierStarts + 1
        hasStoredSuccess = false
    }
}
