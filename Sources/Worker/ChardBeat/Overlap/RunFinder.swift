import CeleryProtocol
import ChardStores

/// Looks for a run in the result backend, in the broker and on the workers, whether they are Chard's or Celery's.
struct RunFinder: Sendable {
    /// The lowest priority on a Redis broker, where 0 is the highest.
    private static let lowestRedisPriority: UInt8 = 9

    let celery: Celery

    private var now: Double { celery.clock.seconds }
    /// Whether the broker's count of consumers includes Celery's workers.
    private var countsAllConsumers: Bool { celery.broker.capabilities.contains(.celeryConsumers) }

    /// Whether the task has a final state in the result backend.
    func hasResult(_ id: String) async throws -> Bool { try await celery.results?.meta(of: id)?.status.isReady == true }

    /// Searches once, and returns the run with what was learned.
    func check(_ run: CurrentRun, of entry: BeatEntry) async throws -> CurrentRun {
        var run = run
        let evidence = try await search(for: run, entry)
        if run.update(with: evidence, timeLimit: entry.options.hardTimeLimit?.secondsValue, now: now) {
            run.marker = try await sendMarker(behind: run, entry)
        }
        if run.state == .ended { try await celery.forgetWaitLocation(of: run.id) }
        return run
    }

    /// Searches in the order in which a message moves: its queue, a worker, and the queues where workers put it.
    private func search(for run: CurrentRun, _ entry: BeatEntry) async throws -> RunEvidence {
        let status = try await celery.results?.meta(of: run.id)?.status
        if status?.isReady == true { return RunEvidence(hasEnded: true) }
        if try await isProcess(run) {
            return RunEvidence(hasEnded: mayHaveMissedResult(of: run), location: .process)
        }

        var evidence = RunEvidence()
        let isRevoked = try await celery.isRevoked(run.id) == true
        let hasExpired = run.expires.map { $0 < now } ?? false
        evidence.cannotStart = isRevoked || hasExpired

        let queue = try await celery.occupancy(of: run.queue) ?? QueueStatus(messages: 0, consumers: 0)
        evidence.hasConsumers = queue.consumers > 0
        evidence.mayBeQueued = queue.messages > 0
        if evidence.mayBeQueued, let marker = run.marker { evidence.mayBeQueued = try await !hasResult(marker) }

        let replies = await ask("query_task", ["ids": [.string(run.id)]])
        evidence.repliers = Set(replies.keys)
        if let onWorker = Self.locate(run, in: replies, cannotStart: evidence.cannotStart) { return onWorker }

        if !evidence.cannotStart {
            if let location = try await waitingState(of: run, entry) { return RunEvidence(location: location) }
            if evidence.mayBeQueued {
                if !countsAllConsumers, !evidence.hasConsumers, !replies.isEmpty {
                    evidence.hasConsumers = await consumers(of: run.queue, among: evidence.repliers) > 0
                }
                return evidence
            }
            // Celery's reply to query_task may leave out tasks with an ETA.
            if !replies.isEmpty, await isScheduled(run) { return RunEvidence(location: .delayed) }
            if status == .retry { evidence.isIncomplete = try await celery.hasCeleryDelays() }
        }

        if evidence.hasConsumers, !evidence.isIncomplete {
            evidence.isIncomplete = await consumers(of: run.queue, among: evidence.repliers) < queue.consumers
        }
        if !evidence.isIncomplete {
            evidence.isIncomplete = await celery.mayHaveSilentHolder(of: run.queue, besides: evidence.repliers)
        }
        evidence.hasEnded = try await hasResult(run.id)
        return evidence
    }

    /// Whether the run has become a durable process.
    private func isProcess(_ run: CurrentRun) async throws -> Bool {
        if try await celery.waitLocation(of: run.id) == .process { return true }
        // A process that started before its entry was watched has no wait location.
        return run.state == .process && now - run.sent < CurrentRun.unconfirmedTimeout
    }

    /// The evidence of a worker that has the run, from the replies to `query_task`.
    ///
    /// - Parameter cannotStart: Whether the run counts only if it is already running.
    private static func locate(_ run: CurrentRun, in replies: CeleryMap, cannotStart: Bool) -> RunEvidence? {
        for (worker, reply) in replies {
            guard let state = reply[run.id]?.arrayValue?.first?.stringValue else { continue }
            if state == "active" { return RunEvidence(location: .running, worker: worker) }
            if cannotStart { continue }
            return state == "scheduled"
                ? RunEvidence(location: .delayed) : RunEvidence(location: .reserved, worker: worker)
        }
        return nil
    }

    /// The state of a run that a worker has delayed, parked or turned into a process.
    private func waitingState(of run: CurrentRun, _ entry: BeatEntry) async throws -> CurrentRun.State? {
        switch try await celery.waitLocation(of: run.id) {
        case .delayQueue: .delayed
        case .process: .process
        case .holdingQueue: try await celery.mayHaveParked(entry.task, of: run.queue) ? .parked : nil
        default: nil
        }
    }

    /// The runs among `ids` that certainly no longer exist. It searches for all at once, and sends no markers.
    func lost(among ids: [String], of entry: BeatEntry, in queue: String) async throws -> Set<String> {
        var lost = Set(ids)
        for _ in 0..<CurrentRun.missesUntilEnded where !lost.isEmpty {
            let occupancy = try await celery.occupancy(of: queue) ?? QueueStatus(messages: 0, consumers: 0)
            if occupancy.messages > 0 { return [] }

            let replies = await ask("query_task", ["ids": .array(lost.map { .string($0) })])
            lost = lost.filter { id in !replies.values.contains { $0[id] != nil } }
            guard !lost.isEmpty, occupancy.consumers > 0 || !countsAllConsumers else { continue }

            // A run may be on a consumer that did not reply.
            if await celery.mayHaveSilentHolder(of: queue, besides: Set(replies.keys)) { return [] }
            if await consumers(of: queue, among: Set(replies.keys)) < occupancy.consumers { return [] }
            for reply in await ask("scheduled").values {
                lost.subtract(reply.arrayValue?.compactMap { $0["request"]?["id"]?.stringValue } ?? [])
            }
        }

        for id in lost where try await celery.waitLocation(of: id) == .holdingQueue {
            if try await celery.mayHaveParked(entry.task, of: queue) { lost.remove(id) }
        }
        return lost
    }

    /// Whether a process may have ended unnoticed. Only its result shows its end, and that may have expired while no
    /// beat was running.
    private func mayHaveMissedResult(of run: CurrentRun) -> Bool {
        guard let lifetime = celery.configuration.resultBackend.expires?.secondsValue else { return false }
        return now - (run.checked ?? run.sent) > max(lifetime, 60)
    }

    /// Sends a command to all workers. Without permission for remote control, all workers count as silent.
    private func ask(_ command: String, _ arguments: CeleryMap = [:]) async -> CeleryMap {
        do {
            return try await celery.inspect()(command, arguments: arguments)
        } catch {
            celery.troubles.note("asking workers about a periodic task", error, isBypassed: true)
            return [:]
        }
    }

    /// Whether a worker holds the run until its ETA.
    private func isScheduled(_ run: CurrentRun) async -> Bool {
        await ask("scheduled").values.contains { reply in
            reply.arrayValue?.contains { $0["request"]?["id"]?.stringValue == run.id } == true
        }
    }

    /// How many of these workers consume the queue.
    private func consumers(of queue: String, among workers: Set<String>) async -> Int {
        await ask("active_queues").count { worker, reply in
            guard workers.contains(worker), let queues = reply.arrayValue else { return false }
            return queues.contains { $0["name"]?.stringValue == queue }
        }
    }

    /// Sends a marker, and returns its task ID.
    ///
    /// A queue that is never empty does not show whether the run is still in it. A task that every worker has, sent
    /// with the same priority, does: once it has a result, the run has left the queue.
    private func sendMarker(behind run: CurrentRun, _ entry: BeatEntry) async throws -> String? {
        guard celery.results != nil else { return nil }
        var options = SendOptions()
        options.id = run.marker
        options.queue = run.queue
        options.priority = entry.options.priority
        // Only the app knows the task's own priority, so the marker gets the lowest.
        if !entry.options.hasPriority, celery.configuration.broker.isRedis,
            celery.appSender?.builds(entry.task, as: BeatSender.appRole(for: entry, celery, isWatched: true)) == true
        {
            options.priority = Self.lowestRedisPriority
        }
        options.serializer = entry.options.serializer
        options.ignoreResult = false
        options.shadow = "chard.beat.marker"
        options.confirmTimeout = .seconds(10)
        return try await celery.send("celery.accumulate", options).id
    }
}
