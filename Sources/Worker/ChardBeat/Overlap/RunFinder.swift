import CeleryProtocol
import ChardStores

/// Looks for a run in the result backend, in the broker and on the workers, whether they are Chard's or Celery's.
struct RunFinder: Sendable {
    let celery: Celery

    private var now: Double { celery.clock.seconds }
    private var countsAllConsumers: Bool { celery.broker.capabilities.contains(.celeryConsumers) }

    func hasResult(_ id: String) async throws -> Bool { try await celery.results?.meta(of: id)?.status.isReady == true }

    /// Searches once, and returns the run with what was learned.
    func check(_ run: CurrentRun, of entry: BeatEntry) async throws -> CurrentRun {
        var run = run
        let evidence = try await evidence(of: run, entry)
        if run.update(with: evidence, timeLimit: entry.options.hardTimeLimit?.secondsValue, now: now) {
            run.marker = try await sendMarker(behind: run, entry)
        }
        if run.state == .ended { try await celery.forgetWaitLocation(of: run.id) }
        return run
    }

    private func evidence(of run: CurrentRun, _ entry: BeatEntry) async throws -> RunEvidence {
        var found = RunEvidence()
        let status = try await celery.results?.meta(of: run.id)?.status
        if status?.isReady == true { return RunEvidence(hasEnded: true) }
        let hidden = try await celery.waitLocation(of: run.id)
        // A process that started before its entry was watched has no record.
        let isYoung = now - run.sent < CurrentRun.longestDoubt
        if hidden == .process || run.state == .process && isYoung {
            return RunEvidence(hasEnded: mayHaveMissedResult(of: run), place: .process)
        }
        let isRevoked = try await celery.isRevoked(run.id) == true
        found.cannotStart = isRevoked || run.expires.map { $0 < now } == true

        // In the order in which a message passes them: the queue, a worker, and the places where workers put it.
        let queue = try await celery.occupancy(of: run.queue) ?? QueueStatus(messages: 0, consumers: 0)
        found.hasConsumers = queue.consumers > 0
        found.mayBeQueued = queue.messages > 0
        if found.mayBeQueued, let marker = run.marker { found.mayBeQueued = try await !hasResult(marker) }
        let replies = await ask("query_task", ["ids": [.string(run.id)]])
        found.repliers = Set(replies.keys)
        for (worker, reply) in replies {
            guard let state = reply[run.id]?.arrayValue?.first?.stringValue else { continue }
            if state == "active" { return RunEvidence(place: .running, worker: worker) }
            if found.cannotStart { continue }
            return state == "scheduled" ? RunEvidence(place: .delayed) : RunEvidence(place: .reserved, worker: worker)
        }
        if !found.cannotStart {
            let place = try await celery.waitLocation(of: run.id)
            if place == .delayQueue { return RunEvidence(place: .delayed) }
            if place == .process { return RunEvidence(place: .process) }
            if place == .holdingQueue, try await celery.mayHaveParked(entry.task, of: run.queue) {
                return RunEvidence(place: .parked)
            }
            if found.mayBeQueued {
                if !countsAllConsumers, !found.hasConsumers, !replies.isEmpty {
                    found.hasConsumers = await consumers(of: run.queue, among: found.repliers) > 0
                }
                return found
            }
            // Celery's reply to query_task may leave out tasks with an ETA.
            if !replies.isEmpty, await isScheduled(run) { return RunEvidence(place: .delayed) }
            if status == .retry { found.isIncomplete = try await celery.hasCeleryDelays() }
        }
        if found.hasConsumers, !found.isIncomplete {
            found.isIncomplete = await consumers(of: run.queue, among: found.repliers) < queue.consumers
        }
        if !found.isIncomplete {
            found.isIncomplete = await celery.mayHaveSilentHolder(of: run.queue, besides: found.repliers)
        }
        found.hasEnded = try await hasResult(run.id)
        return found
    }

    /// Those of an entry's sent runs that certainly no longer exist. It searches for all at once, and sends no markers.
    func lost(among ids: [String], of entry: BeatEntry, in queue: String) async throws -> Set<String> {
        var lost = Set(ids)
        // One search can miss a message that is on its way from one place to the next.
        for _ in 0..<2 where !lost.isEmpty {
            let occupancy = try await celery.occupancy(of: queue) ?? QueueStatus(messages: 0, consumers: 0)
            if occupancy.messages > 0 { return [] }
            let replies = await ask("query_task", ["ids": .array(lost.map { .string($0) })])
            lost = lost.filter { id in !replies.values.contains { $0[id] != nil } }
            guard !lost.isEmpty, occupancy.consumers > 0 || !countsAllConsumers else { continue }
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

    /// Only its result shows the end of a process, and that may have expired while no beat was running.
    private func mayHaveMissedResult(of run: CurrentRun) -> Bool {
        guard let lifetime = celery.configuration.resultBackend.expires?.secondsValue else { return false }
        return now - (run.checked ?? run.sent) > max(lifetime, 60)
    }

    /// Without permission for remote control, all workers count as silent.
    private func ask(_ command: String, _ arguments: CeleryMap = [:]) async -> CeleryMap {
        do {
            return try await celery.inspect()(command, arguments: arguments)
        } catch {
            celery.troubles.note("asking workers about a periodic task", error, isBypassed: true)
            return [:]
        }
    }

    private func isScheduled(_ run: CurrentRun) async -> Bool {
        await ask("scheduled").values.contains { reply in
            reply.arrayValue?.contains { $0["request"]?["id"]?.stringValue == run.id } == true
        }
    }

    private func consumers(of queue: String, among workers: Set<String>) async -> Int {
        await ask("active_queues").count { worker, reply in
            workers.contains(worker) && reply.arrayValue?.contains { $0["name"]?.stringValue == queue } == true
        }
    }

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
            options.priority = 9
        }
        options.serializer = entry.options.serializer
        options.ignoreResult = false
        options.shadow = "chard.beat.marker"
        options.confirmTimeout = .seconds(10)
        return try await celery.send("celery.accumulate", options).id
    }
}
