import CeleryProtocol
import ChardStores

/// Looks for a run in the result backend, in the broker and on the workers, whether they are Chard's or Celery's.
struct RunFinder: Sendable {
    /// What the broker and the workers report about a run that has no result.
    private struct Observation {
        /// Whether the run has expired or was revoked, so that it counts only if it is already running.
        let cannotStart: Bool
        /// Whether the run may be among the ready messages of its queue.
        let mayBeQueued: Bool
        /// The number of the queue's consumers, according to the broker.
        let consumerCount: Int
        let replies: WorkerInspector.TaskReplies
    }

    /// The shortest time without a search, in seconds, in which the result of a process may have come and expired.
    private static let minUnwatchedSeconds = 60.0

    let celery: Celery

    var inspector: WorkerInspector { WorkerInspector(celery: celery) }
    /// Whether the broker's count of consumers includes Celery's workers.
    var countsAllConsumers: Bool { celery.broker.capabilities.contains(.celeryConsumers) }
    /// The time in seconds since 1970.
    private var now: Double { celery.clock.seconds }

    /// Whether the task has a final state in the result backend.
    func hasResult(_ id: String) async throws -> Bool {
        guard let meta = try await celery.results?.meta(of: id) else { return false }
        return meta.status.isReady
    }

    /// Searches once, and returns the run with what was learned. It sends a marker if the run needs one, and deletes
    /// the wait location of a run that has ended.
    func check(_ run: CurrentRun, of entry: BeatEntry) async throws -> CurrentRun {
        var run = run
        let evidence = try await search(for: run, of: entry)
        let needsMarker = run.update(with: evidence, timeLimit: entry.options.hardTimeLimit?.secondsValue, now: now)
        if needsMarker { run.marker = try await sendMarker(behind: run, of: entry) }
        if run.state == .ended { try await celery.forgetWaitLocation(of: run.id) }
        return run
    }

    /// Searches in the order in which a message moves: its queue, a worker, and the queues where workers put it.
    private func search(for run: CurrentRun, of entry: BeatEntry) async throws -> RunEvidence {
        let status = try await celery.results?.meta(of: run.id)?.status ?? .pending
        if status.isReady { return RunEvidence(hasEnded: true) }
        if try await isProcess(run) {
            return RunEvidence(hasEnded: mayHaveMissedResult(of: run), location: .process)
        }

        let observation = try await observe(run)
        if let evidence = Self.findOnWorker(run, in: observation) { return evidence }
        if let evidence = try await findWaiting(run, of: entry, given: observation) { return evidence }
        return try await evidenceOfAbsence(of: run, status: status, given: observation)
    }

    // MARK: Durable processes

    /// Whether the run has become a durable process.
    private func isProcess(_ run: CurrentRun) async throws -> Bool {
        if try await celery.waitLocation(of: run.id) == .process { return true }
        // A process that started before its entry was watched has no wait location.
        return run.state == .process && now - run.sent < CurrentRun.unconfirmedTimeout
    }

    /// Whether a process may have ended unnoticed. Only its result shows its end, and that may have expired while no
    /// beat was running.
    private func mayHaveMissedResult(of run: CurrentRun) -> Bool {
        guard let lifetime = celery.configuration.resultBackend.expires?.secondsValue else { return false }
        let unwatchedSeconds = now - (run.checked ?? run.sent)
        return unwatchedSeconds > max(lifetime, Self.minUnwatchedSeconds)
    }

    // MARK: The queue and the workers

    /// Reads the run's queue first, and then asks the workers, so that a delivery in between is not missed.
    private func observe(_ run: CurrentRun) async throws -> Observation {
        let isRevoked = try await celery.isRevoked(run.id) ?? false
        let hasExpired = run.expires.map { $0 < now } ?? false
        let queue = try await occupancy(of: run.queue)
        let mayBeQueued = try await mayBeQueued(run, in: queue)
        let replies = await inspector.queryTasks([run.id])
        return Observation(
            cannotStart: isRevoked || hasExpired,
            mayBeQueued: mayBeQueued,
            consumerCount: queue.consumers,
            replies: replies
        )
    }

    /// A queue's ready messages and consumers. A queue that does not exist counts as empty.
    func occupancy(of queue: String) async throws -> QueueStatus {
        try await celery.occupancy(of: queue) ?? QueueStatus(messages: 0, consumers: 0)
    }

    /// Whether the queue has ready messages, and no marker has shown that the run has left it.
    private func mayBeQueued(_ run: CurrentRun, in queue: QueueStatus) async throws -> Bool {
        guard queue.messages > 0 else { return false }
        guard let marker = run.marker else { return true }
        return try await !hasResult(marker)
    }

    /// The evidence of the first worker that has the run, or nil if none has it.
    private static func findOnWorker(_ run: CurrentRun, in observation: Observation) -> RunEvidence? {
        let canStart = !observation.cannotStart
        for holder in observation.replies.holders[run.id, default: []] {
            switch holder.state {
            case .active: return RunEvidence(location: .running, worker: holder.worker)
            case .reserved where canStart: return RunEvidence(location: .reserved, worker: holder.worker)
            case .scheduled where canStart: return RunEvidence(location: .delayed)
            case .reserved, .scheduled, .unknown: continue
            }
        }
        return nil
    }

    // MARK: Waiting runs

    /// The evidence of a run that waits, or may wait, for its start. Returns nil if there is none.
    private func findWaiting(
        _ run: CurrentRun,
        of entry: BeatEntry,
        given observation: Observation
    ) async throws -> RunEvidence? {
        if observation.cannotStart { return nil }
        if let state = try await waitingState(ofRun: run.id, of: entry, in: run.queue) {
            return RunEvidence(location: state)
        }

        let repliers = observation.replies.repliers
        if observation.mayBeQueued {
            let hasConsumers = await hasConsumers(run.queue, given: observation)
            return RunEvidence(mayBeQueued: true, hasConsumers: hasConsumers, repliers: repliers)
        }

        guard !repliers.isEmpty, await inspector.scheduledTaskIDs().contains(run.id) else { return nil }
        return RunEvidence(location: .delayed)
    }

    /// The state of a run that a worker has delayed, parked or turned into a process.
    func waitingState(ofRun id: String, of entry: BeatEntry, in queue: String) async throws -> CurrentRun.State? {
        switch try await celery.waitLocation(of: id) {
        case .delayQueue: .delayed
        case .process: .process
        case .holdingQueue: try await celery.mayHaveParked(entry.task, of: queue) ? .parked : nil
        default: nil
        }
    }

    /// Whether a worker consumes the queue. The workers are asked if the broker may not have counted them.
    private func hasConsumers(_ queue: String, given observation: Observation) async -> Bool {
        if observation.consumerCount > 0 { return true }
        let repliers = observation.replies.repliers
        guard !countsAllConsumers, !repliers.isEmpty else { return false }
        return await inspector.consumerCount(of: queue, among: repliers) > 0
    }

    // MARK: Missing runs

    /// The evidence of a run that was found nowhere.
    private func evidenceOfAbsence(
        of run: CurrentRun,
        status: TaskState,
        given observation: Observation
    ) async throws -> RunEvidence {
        let isIncomplete = try await mayHaveOverlooked(run, status: status, given: observation)
        // The result is read again, because the run may have ended during the search.
        let hasEnded = try await hasResult(run.id)
        return RunEvidence(
            hasEnded: hasEnded,
            cannotStart: observation.cannotStart,
            mayBeQueued: observation.mayBeQueued,
            hasConsumers: observation.consumerCount > 0,
            repliers: observation.replies.repliers,
            isIncomplete: isIncomplete
        )
    }

    /// Whether the run may be where a search cannot see it: in one of Celery's delay queues, or on a silent worker.
    private func mayHaveOverlooked(
        _ run: CurrentRun,
        status: TaskState,
        given observation: Observation
    ) async throws -> Bool {
        let awaitsRetry = status == .retry && !observation.cannotStart
        if awaitsRetry, try await celery.hasCeleryDelays() { return true }

        let repliers = observation.replies.repliers
        if observation.consumerCount > 0 {
            let replyingConsumers = await inspector.consumerCount(of: run.queue, among: repliers)
            if replyingConsumers < observation.consumerCount { return true }
        }
        return await celery.mayHaveSilentHolder(of: run.queue, besides: repliers)
    }
}
