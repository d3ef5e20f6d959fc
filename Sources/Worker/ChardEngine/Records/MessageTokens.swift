import CeleryProtocol
import ChardIO
import ChardRedis
import ChardStores
import Logging
import Synchronization

/// Gives tokens to what a worker moves and sends, and claims them where the broker does not drop duplicates.
///
/// A message from a Celery producer on RabbitMQ has nothing unique. It gets a name before a copy or a next step is
/// published, and a redelivery finds that name in the store.
final class MessageTokens: WorkerComponent {
    /// How long the shared store is not used after a failure, so that its outage delays no tasks.
    private static let outageDelay = Duration.seconds(5)
    private static let forgetRetryDelay = Duration.milliseconds(250)
    private static let claimRenewalInterval = Duration.seconds(2)

    let context: WorkerContext
    /// Whether workers must find duplicates, because the broker does not.
    let needsClaims: Bool
    private let shared: (any TokenStore)?
    /// The fallback for the shared store. It finds only the duplicates that come to this worker.
    private let local = Mutex(TokenTable())
    /// When the shared store may be used again, in nanoseconds of the monotonic clock.
    private let sharedRetryTime = Atomic<Int64>(.min)
    /// When the first move of the current alarm was abandoned with its copy on the way.
    private let abandonedSince = Mutex<MonotonicTime?>(nil)

    init(_ context: WorkerContext) {
        self.context = context
        needsClaims = !context.celery.broker.capabilities.contains(.deduplication)
        shared = context.celery.workerStore
    }

    /// Whether a run competes with the copies of its message. A broadcast task does not, because every worker runs it.
    @inline(__always)
    func applies(to run: TaskRun) -> Bool {
        needsClaims && (run.message.hasToken || run.isRepeat || run.delivery.mayHaveCopy)
            && run.delivery.lane.queue.broadcast == nil
    }

    /// Returns `discard` if another copy has started, and nil otherwise. The gates before ``RecordGate`` call it before
    /// they change what other tasks depend on.
    func verdictIfCopy(_ run: TaskRun) async -> Verdict? {
        guard applies(to: run), LeaseHeader(run.message) == nil, await isDuplicate(run) else { return nil }
        return discardCopy(run)
    }

    func discardCopy(_ run: TaskRun) -> Verdict {
        logger.info("Task \(run.message.label) was published twice; skipping the second message")
        return .discard
    }

    /// Claims the token of a run's message, and returns whether the run may start. False if the message is a duplicate.
    func claim(_ run: TaskRun) async -> Bool {
        guard let (claimant, key) = await claimant(run) else { return true }
        guard run.delivery.mayHaveCopy else { return await claim(claimant, of: key) }
        // The name of the abandoned move must last until this run's acknowledgement, and no longer.
        await assignNames(to: [run])
        guard await claim(claimant, of: key) else { return false }
        clock.spawn { await self.renewClaim(claimant, of: key) }
        return true
    }

    @discardableResult
    private func claim(_ claimant: MessageToken, of key: String) async -> Bool {
        await withStore {
            try await $0.claim(claimant, of: key)
        } or: {
            $0.claim(claimant, of: key)
        }
    }

    /// Whether another copy has the claim already. It claims nothing, so the message may still be moved.
    private func isDuplicate(_ run: TaskRun) async -> Bool {
        guard let (claimant, key) = await claimant(run) else { return false }
        let mayClaim = await withStore {
            try await $0.mayClaim(claimant, of: key)
        } or: {
            $0.mayClaim(claimant, of: key)
        }
        return !mayClaim
    }

    /// The token of a run's message, and the key under which its copies compete. Nil if the message has no token.
    private func claimant(_ run: TaskRun) async -> (token: MessageToken, key: String)? {
        if run.ownToken == nil, run.resendToken == nil { await restoreAssignedName(of: run) }
        guard var token = run.resendToken ?? token(of: run) else { return nil }
        if run.isRepeat || run.delivery.mayHaveCopy { token.isRepeat = true }
        // An exchange may route one message to several queues, and a Celery worker's retry keeps the header.
        let message = run.message
        let attempt = "\(message.retries) \(message.replacedTaskNesting)"
        return (token, MessageToken.name(from: token.name, run.delivery.lane.queue.name, message.id, attempt))
    }

    /// The tokens for copies of the runs' messages. Call it before they are published.
    func tokens(ofMoved runs: [TaskRun]) async -> [MessageToken?] {
        await assignNames(to: runs)
        // Workers recognise a resent message, and claim its resend token, only while it has no other token.
        return runs.map { run in
            let keepsResendToken = run.message.isResent || (needsClaims && run.resendToken != nil)
            return keepsResendToken ? nil : token(of: run)
        }
    }

    /// The tokens for a run's next steps.
    func tokens(causedBy run: TaskRun) async -> SendTokens {
        guard run.known.rules.delivery != .atMostOnce else { return SendTokens() }
        if needsClaims, run.ownToken == nil, run.mayRepeat {
            await restoreAssignedName(of: run)
            // The store may have been unavailable to the earlier delivery.
            guard token(of: run) != nil else { return SendTokens().resending }
        }
        await assignNames(to: [run])
        let seed = token(of: run).map { $0.name + run.identity.digestText }
        return SendTokens(seed: seed, isRepeat: run.isRepeat)
    }

    private func token(of run: TaskRun) -> MessageToken? {
        run.ownToken ?? run.state.withLock(\.passed.assignedName).map { MessageToken(assigning: $0) }
    }

    // MARK: Blocked moves

    /// Abandons a move that an alarm has blocked, unless the task could then run twice.
    ///
    /// A copy that was sent may arrive when the alarm ends. The message then competes with it for the token.
    ///
    /// - Parameter isFirstAttempt: Whether no earlier attempt may have sent the copy.
    /// - Returns: Whether the message may wait in memory again, with the run's ``GateRecord``.
    func takeBack(_ run: TaskRun, from copy: BrokerMessage, after error: BrokerError, isFirstAttempt: Bool) -> Bool {
        guard error.kind == .blocked, needsClaims else { return false }
        if isFirstAttempt, error.wasNotSent { return true }
        guard shared != nil, LeaseHeader(run.message) == nil, run.resendToken == nil, var own = token(of: run) else {
            return false
        }

        // The copy of a message that may have started can take over its claim, so both would run.
        own.isRepeat = true
        let header = RawHeaders(ofProperties: copy.properties).text(TaskMessage.tokenHeader)
        guard let rival = MessageToken(text: header), rival.name == own.name, rival.claiming(from: own) == nil else {
            return false
        }
        run.state.withLock { $0.passed.mayHaveCopy = true }
        abandonedSince.withLock { $0 = $0 ?? clock.now }
        return true
    }

    /// Records that the broker has read the copies of all abandoned moves.
    func alarmEnded() { abandonedSince.withLock { $0 = nil } }

    /// Repeats a claim until the copy of an abandoned move has arrived, because the store keeps only the newest claims.
    ///
    /// That copy reaches the broker when the alarm ends. It is then delayed for at most as long as its message has
    /// waited here.
    private func renewClaim(_ claimant: MessageToken, of key: String) async {
        guard let start = abandonedSince.withLock(\.self) else { return }
        let maxDelay = Duration.nanoseconds(clock.now.nanoseconds(since: start))
        let alarm = celery.brokerAlarm
        var end = clock.now.advanced(by: maxDelay)
        while alarm.isActive || clock.now < end {
            guard (try? await clock.sleep(for: Self.claimRenewalInterval)) != nil else { return }
            await claim(claimant, of: key)
            if alarm.isActive { end = clock.now.advanced(by: maxDelay) }
        }
    }

    // MARK: Assigned names

    /// The key of a message's assigned name. It includes the ETA, because messages with different ETAs have the same
    /// identity.
    private func key(of run: TaskRun) -> String {
        MessageToken.name(from: run.identity.digestText, String(run.message.eta?.microsecondsSince1970 ?? 0))
    }

    /// Names the messages that have no token, and stores each name until its message is acknowledged.
    private func assignNames(to runs: [TaskRun]) async {
        var names: [(key: String, name: String)] = []
        for run in runs where needsClaims && run.ownToken == nil && run.delivery.lane.queue.broadcast == nil {
            guard !run.state.withLock({ exchange(&$0.isNameRecorded, with: true) }) else { continue }
            await restoreAssignedName(of: run)

            let key = key(of: run)
            let name = run.state.withLock(\.passed.assignedName) ?? MessageToken(assigning: nil).name
            run.state.withLock { $0.passed.assignedName = name }
            names.append((key, name))
            run.afterAcknowledgement { [self] isConfirmed in
                guard isConfirmed else { return }
                local.withLock { $0.forget(name, of: key) }
                await forgetShared(name, of: key)
            }
        }

        guard !names.isEmpty else { return }
        await withStore { [names] in
            try await $0.assign(names)
        } or: {
            $0.assign(names, now: millisecondsSince1970)
        }
    }

    /// Removes a name from the shared store, with retries. If the name stayed, an identical message that is redelivered
    /// would get it, and count as a duplicate.
    private func forgetShared(_ name: String, of key: String) async {
        let deadline = clock.now.advanced(by: Receipt.confirmationTime)
        while let shared, (try? await shared.forget(name, of: key)) == nil, clock.now < deadline {
            guard (try? await clock.sleep(for: Self.forgetRetryDelay)) != nil else { return }
        }
    }

    /// Gives a run the name that an earlier delivery of its message was given. It waits while the name is recent, because
    /// it may then be that of an identical message, whose worker is about to remove it.
    private func restoreAssignedName(of run: TaskRun) async {
        guard run.isRepeat, run.state.withLock(\.passed.assignedName) == nil else { return }
        let key = key(of: run)
        let lookup = await clock.pollRecord(atMost: Receipt.confirmationTime) { isOverdue -> AssignedName? in
            let age = isOverdue ? .zero : Receipt.confirmationTime
            let lookup = await withStore {
                try await $0.takeName(of: key, olderThan: age)
            } or: {
                $0.takeName(of: key, olderThan: age, now: millisecondsSince1970)
            }
            return lookup == .recent ? nil : lookup
        }
        if case .taken(let name) = lookup { run.state.withLock { $0.passed.assignedName = name } }
    }

    // MARK: The store

    private var millisecondsSince1970: Int { Int(clock.wallTime / 1000) }

    /// Sends `request` to the shared store, or applies `fallback` to the local table if that store is unavailable.
    private func withStore<Value: Sendable>(
        _ request: @Sendable (any TokenStore) async throws -> Value,
        or fallback: (inout TokenTable) -> Value
    ) async -> Value {
        if let shared, clock.now.nanoseconds >= sharedRetryTime.load(ordering: .relaxed) {
            do {
                return try await RedisClient.failingDuringOutage { try await request(shared) }
            } catch {
                celery.troubles.note("checking for duplicate messages", error, isBypassed: true)
                // Without a connection, the next request fails at once too.
                if case RedisError.notConnected = error { return local.withLock { fallback(&$0) } }
                sharedRetryTime.store(clock.now.advanced(by: Self.outageDelay).nanoseconds, ordering: .relaxed)
            }
        }
        return local.withLock { fallback(&$0) }
    }
}
