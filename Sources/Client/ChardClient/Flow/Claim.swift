/// The record of the task that counts among duplicates, and the decisions that follow from it. They are pure.
///
/// A duplicate is dropped only if the holder is known to be alive or its result exists. In every doubtful case it runs.
package struct Claim: Sendable, Hashable {
    package enum State: String, Sendable {
        /// The message is in the broker.
        case waiting
        /// A worker has the message, and renews the claim as a lease.
        case running
        case succeeded
        case failed
        /// The task ended without running. The record stays briefly, so that a late renewal cannot revive it.
        case released
        /// Stored in format 2, which has only the id.
        case legacy
    }

    /// Has the key of the claim that a producer took for the message.
    package static let header = "x-chard-claim"
    /// How long the record of a released claim stays.
    fileprivate static let releasedLifetime = HoldLimits.lease * 3
    private static let earlySuffix = "/early"

    package var id: String
    /// Identifies the delivery while it is running; otherwise any text.
    package var token: String
    package var state: State
    package var queue = ""
    /// How long a waiting message is in a delay queue, where it cannot be purged.
    package var delay = Duration.zero
    package var ignoresResult = false
    /// The time since the token was first written. The store sets it.
    package var age = Duration.zero
    /// The time since the last write. The store sets it.
    package var idle = Duration.zero

    package init(id: String, token: String, state: State) {
        self.id = id
        self.token = token
        self.state = state
    }

    /// The claim of a message in the broker. Its token is its id, so that any worker can release it.
    package static func waiting(_ id: String, in queue: String, delay: Duration = .zero) -> Claim {
        var claim = Claim(id: id, token: id, state: .waiting)
        claim.queue = queue
        claim.delay = delay
        return claim
    }

    /// The task was terminated and has its final state, but its code has not stopped. Stored as a delay, which older workers ignore.
    package var isStopping: Bool {
        get { state == .running && delay > .zero }
        set { delay = newValue ? HoldLimits.lease : .zero }
    }

    /// Whether the running task would not run again if its worker died. Stored in the token, which older workers only
    /// compare.
    package var isAcknowledgedEarly: Bool { state == .running && token.hasSuffix(Self.earlySuffix) }

    package mutating func markAsAcknowledgedEarly() { token += Self.earlySuffix }

    private var isAlive: Bool { state == .running && idle < HoldLimits.lease }
    private var isDelayed: Bool { delay > .zero && idle < delay + HoldLimits.lease }

    private func isWithinPeriod(of rule: Uniqueness) -> Bool { rule.stage == .period && age < rule.time }

    // MARK: At a worker

    /// A message that finds this claim.
    package struct Candidate: Sendable {
        package var id: String
        /// How long it is known to have been due.
        package var waited = Duration.zero
        /// Whether it is a redelivery.
        package var isRepeat = false
        var isRetry = false
        /// Whether the claim's task runs in the same worker, and so is certainly alive.
        package var isHolderHere = false

        package init(id: String, waited: Duration = Duration.zero, isRepeat: Bool = false, isRetry: Bool = false) {
            self.id = id
            self.waited = waited
            self.isRepeat = isRepeat
            self.isRetry = isRetry
        }
    }

    /// What a worker does with a message that finds this claim.
    package enum Decision: Sendable, Hashable {
        case take
        /// Drop it. It gets the holder's result when there is one.
        case follow
        /// Drop it, unless the holder was revoked or has ended.
        case followIfUnfinished
        /// Drop it with the stored result.
        case copy(succeeded: Bool)
        /// The holder has the same id, and may be an earlier delivery of this very message. Or it is stopping,
        /// or may have died before this message came.
        case wait
    }

    package func decide(_ candidate: Candidate, _ rule: Uniqueness) -> Decision {
        let isSameID = candidate.id == id
        // A retry may overtake the release of the attempt before it. A redelivery waits for a run that is still alive.
        if isSameID, candidate.isRepeat { return isAlive ? .wait : .take }
        if isSameID, candidate.isRetry { return .take }
        switch state {
        case .released: return .take
        case .legacy: return isSameID ? .take : .followIfUnfinished
        case .waiting: return isDelayed && !isSameID ? .followIfUnfinished : .take
        case .running:
            guard isAlive, rule.stage == .running || covers(candidate, under: rule) else { return .take }
            let awaitsStop = isStopping && rule.stage == .running
            // Only a renewal after the message's arrival shows that the holder was alive then.
            let mayBeDead = isAcknowledgedEarly && !candidate.isHolderHere && candidate.waited <= idle
            return isSameID || awaitsStop || mayBeDead ? .wait : .follow
        case .succeeded: return covers(candidate, under: rule) ? .copy(succeeded: true) : .take
        case .failed:
            return isWithinPeriod(of: rule) && !isSameID ? .copy(succeeded: false) : .take
        }
    }

    /// Whether the message was already there during the time in which the holder's run stands for its duplicates.
    private func covers(_ candidate: Candidate, under rule: Uniqueness) -> Bool {
        switch rule.stage {
        case .waiting: candidate.waited > age
        case .running: candidate.waited > idle
        case .period: age < rule.time
        }
    }

    // MARK: At a producer

    /// Whether a claim keeps a producer from sending a duplicate.
    enum Standing: Sendable, Hashable {
        case free
        case held
        /// Held, unless the holder has a final state.
        case heldIfUnfinished
        /// Held, unless the holder has a final state or its queue is empty.
        case heldIfQueued
        /// Held if the holder's result still exists.
        case heldIfStored
    }

    /// A producer may still be publishing the message of a claim that is this young.
    private static let publishingTime = Duration.milliseconds(250)

    func standing(under rule: Uniqueness) -> Standing {
        switch state {
        case .released:
            return .free
        case .legacy:
            return rule.stage == .period ? .held : .heldIfUnfinished
        case .waiting:
            return isDelayed || idle < Self.publishingTime ? .heldIfUnfinished : .heldIfQueued
        case .running:
            return isAlive && (rule.stage == .running || isWithinPeriod(of: rule)) ? .held : .free
        case .succeeded, .failed:
            return isWithinPeriod(of: rule) ? .heldIfStored : .free
        }
    }
}

extension HoldStore {
    /// Frees the claim of a message that is, or was, in the broker.
    ///
    /// - Parameter hasEnded: Whether the task is over. An earlier attempt may then still have the claim, and would leave it waiting.
    package func releaseWaitingClaim(_ key: String, of id: String, hasEnded: Bool = false) async throws {
        var expected = Claim.waiting(id, in: "")
        while case .found(let claim?) = try await release(key, expected) {
            let isWaiting = claim.state == .waiting || claim.state == .legacy
            let isLeftOver = hasEnded && claim.state == .running
            guard claim.id == id, isWaiting || isLeftOver else { return }
            expected = claim
        }
    }

    /// Marks a claim as released, unless it has changed.
    @discardableResult
    package func release(_ key: String, _ claim: Claim) async throws -> ClaimSwap {
        let released = Claim(id: claim.id, token: claim.token, state: .released)
        return try await swapClaim(key, from: claim, to: released, lifetime: Claim.releasedLifetime, listedFor: .zero)
    }
}
