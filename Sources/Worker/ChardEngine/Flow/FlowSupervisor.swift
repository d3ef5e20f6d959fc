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
    /// Since when holds have been renewed without a failure. Shortly after a failure, the runs of live workers may seem
    /// dead.
    private let healthySince = Mutex<MonotonicTime?>(nil)
    private let finder: LineFinder
    private let partitionHeads: PartitionHeads
    /// The indices of the queues that were last reported to the scheduler as having rules.
    private let queuesWithRules = Mutex<Set<Int>>([])

    init(_ runs: Runs, _ parts: FlowComponents, _ partitionHeads: PartitionHeads) {
        resources = runs.resources
        self.runs = runs
        self.parts = parts
        finder = LineFinder(resources, parts.lines)
        self.partitionHeads = partitionHeads
    }

    private var state: FlowState { parts.state }

    /// Reports to the scheduler in which queues a message may have needs. Only those queues pay for screening.
    ///
    /// - Parameter hasChanged: Whether a rule has changed, so that the known needs and waits are void.
    package func followRules(hasChanged: Bool = false) {
        let rates = parts.classifier.rates
        let lanes = pool.lanes.all.filter { lane in
            lane.isShared && (lane.hasLineRules || rates.mayApply(in: [lane]) || !state.overrides.isEmpty)
        }
        queuesWithRules.withLock { known in
            let indices = Set(lanes.map(\.index))
            guard exchange(&known, with: indices) != indices || hasChanged else { return }
            pool.runners.send(.rulesChanged(queues: indices))
        }
    }

    /// Changes a task's rate limit until the worker ends. Nil removes the limit.
    package func setRateLimit(_ limit: RateLimit?, of task: String) {
        parts.classifier.rates.set(task: task, rateLimit: limit)
        followRules(hasChanged: true)
    }

    /// Makes a task's own rate limit apply again.
    package func resetRateLimit(of task: String) {
        parts.classifier.rates.reset(task: task)
        followRules(hasChanged: true)
    }

    package func close() { state.holdingQueues.close() }

    /// Resumes the lines of a queue that has a consumer again.
    package func didOpen(_ lane: Lane) {
        pool.runners.send(.queueOpened(lane.index))
        finder.lookSoon(at: lane)
    }

    package var waitingTasks: WaitingTaskReturn { WaitingTaskReturn(resources, state) }
    package var parked: ParkedTaskListing { parts.lines.listing }

    /// Loads the pauses before anything is consumed. If Redis does not respond, `run` loads them later.
    package func start() async {
        followRules()
        guard state.store != nil else { return warnOfMissingFlow() }
        warnOfDroppedUpdates()
        for text in pool.consumed.compactMap(FlowKeyCheck.warning) { logger.warning("\(text)") }
        _ = try? await withTimeout(.seconds(2), "loading pauses", clock: clock) {
            try await self.followPauses()
        }
    }

    /// Runs the periodic jobs until it is cancelled.
    package func run() async {
        guard let store = state.store else { return await BackgroundLoop.run([linesLoop()]) }
        await BackgroundLoop.run([linesLoop(), holdsLoop(store), duplicatesLoop(store), fairnessLoop()])
    }

    private func linesLoop() -> BackgroundLoop {
        BackgroundLoop(
            "checking pauses and parked tasks",
            every: .seconds(1),
            for: celery,
            sharesWakeUps: true,
            stopsWork: stopsWork
        ) { [self] _ in
            await partitionHeads.look()
            try await followPauses()
            if !broker.isDraining.load(ordering: .relaxed) { try await finder.look() }
            try await reportExhaustedLimits()
            return nil
        }
    }

    private func holdsLoop(_ store: any HoldStore) -> BackgroundLoop {
        BackgroundLoop(
            "renewing slots and claims",
            every: .seconds(3),
            for: celery,
            sharesWakeUps: true,
            stopsWork: stopsWork
        ) { [self] _ in
            try await renewHolds(store)
            try await finder.keepOpen()
            try await notifyOrphans(store)
            return nil
        }
    }

    private func duplicatesLoop(_ store: any HoldStore) -> BackgroundLoop {
        let poller = DuplicateResultPoller(store: store, followers: parts.followers)
        return BackgroundLoop(
            "checking the results that duplicates wait for",
            every: DuplicateResultPoller.interval,
            for: celery
        ) { [self] _ in
            var delay: Duration?
            for lane in pool.consumed where isControlled(lane) && !broker.isDraining.load(ordering: .relaxed) {
                delay = min(try await poller.run(lane), delay ?? DuplicateResultPoller.idleInterval)
            }
            return delay
        }
    }

    private func fairnessLoop() -> BackgroundLoop {
        let fleet = MixedFleetWatch(resources, state.holdingQueues)
        return BackgroundLoop(
            "checking who consumes fair queues",
            every: .seconds(1),
            for: celery,
            sharesWakeUps: true
        ) { _ in
            await fleet.look()
            return nil
        }
    }

    /// Whether an error of a periodic job keeps tasks from starting until an operator fixes it.
    @Sendable
    private func stopsWork(_ error: any Error) -> Bool {
        ErrorKind(error).needsOperator && pool.lanes.all.contains(where: isControlled)
    }

    private func isControlled(_ lane: Lane) -> Bool { lane.hasFlowRules || !state.overrides.isEmpty }

    /// Records the exhausted limits, so that the monitor and the autoscaler can distinguish a line that waits for a
    /// limit from one that waits for a worker.
    private func reportExhaustedLimits() async throws {
        for name in pool.runners.read(\.exhaustedLimits).sorted(by: { $0.text < $1.text }) {
            try await state.store?.pauseThrottle(KeyedLine.refusals(of: name), for: ThrottleRequest.retryTimeout)
        }
    }

    private func warnOfMissingFlow() {
        let tasks = pool.lanes.all.flatMap(\.tasks.values).filter { $0.rules.flow != nil }
        let names = Set(tasks.map(\.task.name)).sorted()
        guard !names.isEmpty, celery.stores == nil else { return }
        logger.warning(
            """
            concurrency, unique, debounce, throttle and fair need Redis as the result backend; without it they are not \
            enforced for \
            \(names.joined(separator: ", "))
            """
        )
    }

    private func warnOfDroppedUpdates() {
        let tasks = pool.lanes.all.flatMap(\.tasks.values).filter { known in
            known.rules.flow?.debounce != nil && known.rules.flow?.unique.map { $0.stage != .waiting } == true
        }
        for name in Set(tasks.map(\.task.name)).sorted() {
            logger.warning(
                "task \(name) has debounce and unique, so an update during its run is dropped; set unique to while: waiting"
            )
        }
    }

    // MARK: Pauses

    /// Reloads the pauses and runtime rules, and applies their changes.
    package func followPauses() async throws {
        let hasChanged = try await state.refresh()
        // A Python app may have registered more tasks.
        followRules(hasChanged: hasChanged)
        if hasChanged {
            logger.notice("\(state.overrides.summary)")
            partitionHeads.reconsiderAll()
        }
        for lane in pool.lanes.all { followPause(of: lane) }
    }

    /// Pauses or resumes a queue according to the loaded pauses. Call it also before a new queue is consumed.
    package func followPause(of lane: Lane) {
        let isPaused = [lane.queue.title, lane.queue.partition?.exchange].compactMap(\.self)
            .contains { state.overrides.isPaused(queue: $0, at: clock.wallTime) }
        guard lane.isPaused.exchange(isPaused, ordering: .relaxed) != isPaused else { return }
        logger.notice("queue \(lane.queue.title) is \(isPaused ? "paused" : "resumed")")
        // A pause also cancels the queue's consumers, because some workers may be Celery's.
        if !isPaused, lane.wasCancelledByPause.exchange(false, ordering: .relaxed) {
            pool.consume(lane.queue)
        } else {
            broker.submit(.adjust(lane))
        }
    }

    // MARK: Holds

    /// Renews the slots and claims of all running tasks.
    private func renewHolds(_ store: any HoldStore) async throws {
        try await withThrowingTaskGroup { group in
            for run in runs.running.all {
                guard let holds = run.holds else { continue }
                group.addTask {
                    try await self.renew(holds, run.delivery.lane, store)
                    guard holds.isShared else { return }
                    // While the task runs here, its followers need no check, which could find the state of an earlier
                    // run.
                    let original = FollowedTask(task: run.message.task, id: run.message.id)
                    let queue = run.delivery.lane.queue
                    try await store.watchOriginal(original, in: queue.name, after: HoldLimits.lease, isSilent: false)
                }
            }
            try await group.waitForAll()
        }
    }

    private func renew(_ holds: Holds, _ lane: Lane, _ store: any HoldStore) async throws {
        let held = holds.current
        // If the run has ended meanwhile, the renewal has restored what was released, so that is released again.
        defer {
            // Only a slot that was freed is released, because another task may have any other slot by now.
            if var slot = held.slot, slot.fate.isFreed.load(ordering: .acquiring) {
                slot.taken = nil
                parts.lines.permits.release(slot, in: lane)
            }
            if holds.current.watch == nil { runs.release.release(Holds.State(watch: held.watch), lane) }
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
        let began = clock.now
        let since = healthySince.withLock { exchange(&$0, with: nil) }
        for lane in pool.consumed where lane.hasEarlyAcknowledgements && isControlled(lane) {
            let lapsed = try await store.lapsedRuns(in: lane.queue.name)
            // A slow reply means that the store was unavailable, for the other workers too.
            guard clock.now < began.advanced(by: HoldLimits.lease / 4) else { return }
            guard let since, since.advanced(by: HoldLimits.lease / 2) < began else { continue }
            for text in lapsed {
                if let run = WatchedRun(text) { try await notifyFollowers(of: run, in: lane) }
                try await store.unwatch(text, in: lane.queue.name)
            }
        }
        healthySince.withLock { $0 = since ?? began }
    }

    private func notifyFollowers(of run: WatchedRun, in lane: Lane) async throws {
        let known = lane.tasks[run.task]
        let stored = try await parts.followers.stored(run.id, known)
        let finalState = stored ?? DuplicateResults.FinalState(of: run.id, known)
        let rules = state.overrides.rules(of: run.task, known?.rules.flow)
        try await parts.followers.close(run.id, with: finalState, rules)
    }
}
