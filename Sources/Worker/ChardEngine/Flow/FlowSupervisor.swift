import CeleryProtocol
import ChardIO
import ChardServices
import Logging
import Synchronization

/// The background work of flow control: refreshes pauses, renews holds, and finds parked tasks that could start.
package final class FlowSupervisor: EngineComponent {
    package let resources: EngineResources
    private let parts: FlowComponents
    private let runs: Runs
    /// Since when leases have been renewed without a failure; before that, live runs may seem dead.
    private let healthySince = Mutex<MonotonicTime?>(nil)
    private let nextCheck = Mutex(MonotonicTime(nanoseconds: 0))

    init(_ runs: Runs, _ parts: FlowComponents) { (resources, self.runs, self.parts) = (runs.resources, runs, parts) }

    private var state: FlowState { parts.state }

    package func keepOrderIfNeeded() { parts.parking.keepOrderIfNeeded() }

    package func close() { state.holdingQueues.close() }

    /// After this time, another worker takes over requeuing a line's messages.
    private static let drainingTime = Duration.seconds(30)

    /// Loads the pauses before anything is consumed. If Redis does not respond, `run` loads them later.
    package func start() async {
        guard state.store != nil else { return warnOfMissingFlow() }
        keepOrderIfNeeded()
        _ = try? await withTimeout(.seconds(2), "loading pauses", clock: clock) {
            try await self.followPauses()
        }
    }

    /// Runs until it is cancelled.
    package func run() async {
        guard let store = state.store else { return }
        let stopsWork: @Sendable (any Error) -> Bool = { [self] in
            ErrorKind($0).needsOperator && pool.lanes.all.contains(where: isControlled)
        }
        let lines = BackgroundLoop(
            "checking pauses and parked tasks",
            every: .seconds(1),
            for: celery,
            stopsWork: stopsWork
        ) {
            [self] _ in
            try await followPauses()
            if !broker.isDraining.load(ordering: .relaxed) { try await checkLines(store) }
            return nil
        }
        let holds = BackgroundLoop("renewing slots and claims", every: .seconds(3), for: celery, stopsWork: stopsWork) {
            [self] _ in
            try await renewHolds(store)
            try await notifyOrphans(store)
            return nil
        }
        let check = DuplicateResultPoller(store: store, followers: parts.followers)
        let duplicates = BackgroundLoop(
            "checking the results that duplicates wait for",
            every: DuplicateResultPoller.interval,
            for: celery
        ) {
            [self] _ in
            var pause: Duration?
            for lane in pool.consumed where isControlled(lane) && !broker.isDraining.load(ordering: .relaxed) {
                pause = min(try await check.run(lane), pause ?? DuplicateResultPoller.idleInterval)
            }
            return pause
        }
        await BackgroundLoop.run([lines, holds, duplicates])
    }

    private func isControlled(_ lane: Lane) -> Bool { lane.hasFlowRules || !state.overrides.isEmpty }

    private func warnOfMissingFlow() {
        let names = Set(pool.lanes.all.flatMap { $0.tasks.values.filter { $0.rules.flow != nil }.map(\.task.name) })
            .sorted()
        guard !names.isEmpty, celery.stores == nil else { return }
        logger.warning(
            """
            concurrency, unique and debounce need Redis as the result backend; without it they are not enforced for \
            \(names.joined(separator: ", "))
            """
        )
    }

    // MARK: Pauses

    package func followPauses() async throws {
        let hasChanged = try await state.refresh()
        let (overrides, now) = (state.overrides, clock.wallTime)
        if hasChanged {
            keepOrderIfNeeded()
            logger.notice("\(overrides.summary)")
        }
        for lane in pool.lanes.all {
            let isPaused = overrides.isPaused(queue: lane.queue.title, at: now)
            guard lane.isPaused.exchange(isPaused, ordering: .relaxed) != isPaused else { continue }
            logger.notice("queue \(lane.queue.title) is \(isPaused ? "paused" : "resumed")")
            // A pause also cancels the queue's consumers, because some workers may be Celery's.
            if !isPaused, lane.wasCancelledByPause.exchange(false, ordering: .relaxed) {
                pool.consume(lane.queue)
            } else {
                broker.submit(.adjust(lane))
            }
        }
    }

    // MARK: Holds

    private func renewHolds(_ store: any HoldStore) async throws {
        try await withThrowingTaskGroup { group in
            for run in runs.running.all {
                guard let holds = run.holds else { continue }
                group.addTask {
                    try await self.renew(holds, run.delivery.lane, store)
                    guard holds.isShared else { return }
                    // While the task is here, its followers need no check, which could find the state of an earlier run.
                    let (original, queue) = (
                        FollowedTask(task: run.message.task, id: run.message.id), run.delivery.lane.queue
                    )
                    try await store.watchOriginal(original, in: queue.name, after: HoldLimits.lease, isSilent: false)
                }
            }
            try await group.waitForAll()
        }
    }

    private func renew(_ holds: Holds, _ lane: Lane, _ store: any HoldStore) async throws {
        let held = holds.current
        // If the run has ended meanwhile, the renewal has brought back what was released.
        defer {
            let now = holds.current
            runs.release.release(
                Holds.State(slot: now.slot == nil ? held.slot : nil, watch: now.watch == nil ? held.watch : nil),
                lane
            )
        }
        if let slot = held.slot { try await store.keep(slot.token, slot.line) }
        if let watch = held.watch { try await store.watch(watch, in: lane.queue.name) }
        guard let held = held.claim else { return }
        // The second attempt is for a store that has lost its data.
        for expected in [held.claim, nil] {
            let swap = try await store.swapClaim(
                held.key,
                from: expected,
                to: held.claim,
                lifetime: held.lifetime,
                listedFor: HoldLimits.lease
            )
            guard swap == .found(nil) else { return }
        }
    }

    /// Notifies the followers of runs that were acknowledged early and died with their worker.
    private func notifyOrphans(_ store: any HoldStore) async throws {
        let (began, since) = (clock.now, healthySince.withLock { exchange(&$0, with: nil) })
        for lane in pool.consumed where lane.hasEarlyAcknowledgements && isControlled(lane) {
            let lapsed = try await store.lapsedRuns(in: lane.queue.name)
            // A slow reply means that the store was unavailable, for the other workers too.
            guard clock.now < began.advanced(by: HoldLimits.lease / 4) else { return }
            guard let since, since.advanced(by: HoldLimits.lease / 2) < began else { continue }
            for text in lapsed {
                if let run = WatchedRun(text) {
                    let known = lane.tasks[run.task]
                    let ending =
                        try await parts.followers.stored(run.id, known)
                        ?? DuplicateResults.FinalState(of: run.id, known)
                    try await parts.followers.close(
                        run.id,
                        with: ending,
                        state.overrides.rules(of: run.task, known?.rules.flow)
                    )
                }
                try await store.unwatch(text, in: lane.queue.name)
            }
        }
        healthySince.withLock { $0 = since ?? began }
    }

    // MARK: Lines

    private func checkLines(_ store: any HoldStore) async throws {
        let lanes = pool.consumed.filter { $0.queue.broadcast == nil }
        let known = state.known
        // Some hosts bill each command, so a worker that parks nothing looks less often while nothing has been parked.
        let isBusy = runs.running.count > 0
        let mayPark = lanes.contains { $0.hasFlowRules && isBusy || $0.takesTurns.load(ordering: .relaxed) }
        guard mayPark || !state.overrides.isEmpty || clock.now >= nextCheck.withLock(\.self) else { return }
        let counts = try await store.holdingQueueCounts(of: lanes.map(\.queue.name))
        nextCheck.withLock { $0 = clock.now.advanced(by: .seconds(counts.allSatisfy { $0 == 0 } ? 5 : 0)) }
        for (lane, made) in zip(lanes, counts) {
            guard let made else {
                try await state.open(lane.queue.name, known: known)
                continue
            }
            state.learn(lane.queue.name)
            guard made > 0 else { continue }
            if !lane.isPartition { parts.parking.takeTurns(lane) }
            var cursor = state.cursor(lane.queue.name)
            let lines = try await store.lines(of: lane.queue.name, from: &cursor, count: 200)
            state.setCursor(cursor, lane.queue.name)
            for (line, holdingQueue) in lines { await check(line, holdingQueue, lane, store) }
        }
    }

    private func check(_ line: FlowLine, _ holdingQueue: Int, _ lane: Lane, _ store: any HoldStore) async {
        switch line {
        case .limit:
            guard let limit = parts.slots.limit(of: line, in: lane.queue.name), !lane.isPartition else {
                return drain(line, holdingQueue, lane, store)
            }
            // A reserved slot would be blocked until the queue is resumed.
            guard !lane.isPaused.load(ordering: .relaxed) else { return }
            // More than one when a worker has died, or the limit was raised.
            for _ in 0..<min(limit, 20) {
                guard await parts.slots.resumeNext(Holds.Slot(token: "", line: line), lane.queue) else {
                    return
                }
            }
        case .pause(let id):
            if !state.overrides.holds(pause: id, at: clock.wallTime) { drain(line, holdingQueue, lane, store) }
        case .stray: drain(line, holdingQueue, lane, store)
        }
    }

    /// Requeues all messages of a line. Only one worker does it, to keep their order.
    private func drain(_ line: FlowLine, _ holdingQueue: Int, _ lane: Lane, _ store: any HoldStore) {
        guard state.beginDraining(line) else { return }
        clock.spawn { [self] in
            defer { state.endDraining(line) }
            let (token, queue) = (nodename, lane.queue.name)
            // A lock, not a slot: a running task that has a slot would block all parked ones.
            let claim = "back\t\(queue)\t\(line.text)"
            do {
                var (count, wasEmpty) = (0, false)
                while try await store.lock(claim, for: token, Self.drainingTime) {
                    let moved = try await state.holdingQueues.empty(holdingQueue, of: queue)
                    count += moved
                    guard moved == 0 else {
                        if wasEmpty { try await store.parked(in: holdingQueue, line, of: queue) }
                        wasEmpty = false
                        continue
                    }
                    // A message may have arrived before the holding queue was closed. An open one is checked again soon.
                    guard !wasEmpty, try await store.left(holdingQueue, line, of: queue, token: token) else { break }
                    wasEmpty = true
                }
                try await store.unlock(claim, of: token)
                // Not their number: a worker that still sees the pause parks a task again, and it then moves twice.
                if count > 0 { logger.notice("returned the parked tasks to queue \(queue)") }
            } catch {
                celery.troubles.note("returning parked tasks to queue \(queue)", error, isBypassed: true)
            }
        }
    }
}
