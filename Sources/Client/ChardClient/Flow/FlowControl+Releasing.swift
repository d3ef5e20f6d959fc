import CeleryProtocol

/// Lists and releases what tasks hold.
extension FlowControl {
    /// A claim that currently blocks the duplicates of a unique task.
    public struct UniqueClaim: Sendable, Hashable {
        public var task: String
        /// The arguments that make tasks duplicates. Long values appear as a hash.
        public var key: String
        /// The id of the task that holds it.
        public var id: String
        /// `waiting` or `running`; under `while: period` also `succeeded` or `failed`.
        public var state: String
        public var queue: String
        public var age: Duration

        fileprivate var stored: Claim

        /// - Parameter storedKey: The task's name and the arguments, separated by a tab.
        fileprivate init(_ claim: Claim, storedKey: String) {
            task = String(storedKey.prefix { $0 != "\t" })
            key = String(storedKey.dropFirst(task.count + 1))
            id = claim.id
            state = claim.state.rawValue
            queue = claim.queue
            age = claim.age
            stored = claim
        }

        fileprivate var storedKey: String { "\(task)\t\(key)" }
    }

    private static let claimsPerPage = 200
    /// The time that a task which a worker had prefetched gets to start, after its queue was purged.
    private static let startTimeAfterPurge = HoldLimits.lease * 6

    /// - Parameter limit: The most claims to return.
    public func claims(limit: Int = 500) async throws -> [UniqueClaim] {
        var all = [UniqueClaim]()
        var offset = 0
        while all.count < limit {
            let keys = try await store.claimKeys(from: offset, count: Self.claimsPerPage)
            for key in keys {
                guard let claim = try await store.claim(key), await blocksDuplicates(claim) else { continue }
                all.append(UniqueClaim(claim, storedKey: key))
            }
            guard keys.count == Self.claimsPerPage else { break }
            offset += keys.count
        }
        return Array(all.prefix(limit))
    }

    private func blocksDuplicates(_ claim: Claim) async -> Bool {
        switch claim.state {
        case .released:
            return false
        case .waiting:
            // A Celery worker finishes a task without releasing its claim. If the result cannot be read, the claim counts.
            let hasEnded = (try? await celery.hasEnded(claim)) ?? false
            return !hasEnded
        case .running, .succeeded, .failed, .legacy:
            return true
        }
    }

    /// Lets the next duplicate run. The task that held the claim is not stopped.
    ///
    /// - Returns: False if the claim has changed since it was listed.
    @discardableResult
    public func release(_ claim: UniqueClaim) async throws -> Bool {
        try await store.release(claim.storedKey, claim.stored) == .swapped
    }

    /// Ends the pauses that a task has set by `Throttled`, and those that hold its parked messages. Returns their number.
    package func resumeThrottles(of task: String) async throws -> Int {
        let scopes = try await pausedScopes(of: task)
        for scope in scopes { try await store.pauseThrottle(scope, for: nil) }
        // Any change of an entry makes the workers ask again.
        if !scopes.isEmpty { try await store.setEntry(TaskID.make(), named: "throttles") }
        // An ordered task may wait both for its key and for its own delay.
        let delays = scopes.count { $0.name.hasPrefix(KeyedLine.delay(ofTask: "").name) }
        return max(delays, scopes.count - delays)
    }

    /// The scopes whose pauses hold the task's parked messages, and those that it has paused and that are still paused.
    private func pausedScopes(of task: String) async throws -> Set<KeyedLine.Scope> {
        let parked = try await lines(limit: .max) { $0.keyed?.task == task }
        var scopes = Set(parked.compactMap(\.pause?.scope))
        for scope in try await store.pausedScopes(by: task) {
            if let remaining = try await store.throttling(of: scope), remaining > .zero { scopes.insert(scope) }
        }
        return scopes
    }

    /// Deletes the parked tasks of a queue, and releases the claims of the tasks that were waiting in it. Call it after
    /// purging the queue itself.
    ///
    /// - Returns: The number of deleted messages.
    public func purgeParked(of queue: String) async throws -> Int { try await celery.deleteParked(of: queue) }

    /// Releases what the purged tasks of a queue have held.
    fileprivate func releasePurged(turns: [ParkedMessage.Turn], of queue: String, includingDelayed: Bool) async throws {
        for turn in turns { try await store.free(turn.token, turn.line, of: queue) }
        for claim in try await claims(limit: .max) where claim.queue == queue && claim.stored.state == .waiting {
            // A message in a delay queue is still there.
            let wasPurged = includingDelayed || claim.stored.idle >= claim.stored.delay
            guard wasPurged, try await release(claim) else { continue }

            // Its duplicates get no result, unless a worker had prefetched it.
            let original = FollowedTask(task: claim.task, id: claim.id)
            try await store.watchOriginal(original, in: queue, after: Self.startTimeAfterPurge, isSilent: true)
        }
    }

    /// Deletes the tasks that a pause has parked so far. The pause stays.
    ///
    /// - Returns: The number of deleted messages.
    public func purgeParked(byPause id: String) async throws -> Int {
        let holdingQueues = BrokerHoldingQueues(celery)
        defer { holdingQueues.close() }
        var count = 0
        for line in try await lines(limit: .max) where line.task == nil && line.key == id {
            count += try await holdingQueues.discard(from: line.holdingQueue, of: line.queue, only: .pause(id)).count
        }
        return count
    }
}

extension Celery {
    /// The part of a purge that the queue's own purge misses. Returns the number of deleted messages.
    ///
    /// - Parameter includingDelayed: Whether the caller has deleted the delayed messages too.
    package func purgeParked(of queue: String, includingDelayed: Bool = false) async throws -> Int {
        await notePurge(of: queue)
        return try await deleteParked(of: queue, includingDelayed: includingDelayed)
    }

    fileprivate func deleteParked(of queue: String, includingDelayed: Bool = false) async throws -> Int {
        await checkStore()
        let holdingQueues = BrokerHoldingQueues(self)
        defer { holdingQueues.close() }
        var count = 0
        var turns = [ParkedMessage.Turn]()
        for source in try await holdingQueues.sources(of: queue) {
            let discarded = try await holdingQueues.discard(from: source, of: queue, only: nil)
            count += discarded.count
            turns += discarded.turns
        }
        // Workers then delete what they have read ahead from the overflow queues.
        await notePurge(of: ParkedMessage.holdingQueuePrefix + queue)
        do {
            // Without Redis there is no flow control, and nothing to release.
            if let control = try? FlowControl(self) {
                try await control.releasePurged(turns: turns, of: queue, includingDelayed: includingDelayed)
            }
            if includingDelayed { try await ScheduledTaskStore(self)?.removeAll(of: queue) }
        } catch {
            // A purge must work during an outage of Redis. Slots expire, and these claims block no worker.
            logger.warning("queue \(queue) was purged, but its slots and claims were not released: \(error)")
        }
        return count
    }
}
