import CeleryProtocol
import ChardIO
import ChardServices
import Logging
import Synchronization

/// The background work of flow control: refreshes pauses, renews holds, and finds parked tasks that could start.
package final class FlowSupervisor: EngineComponent {
    /// How long the worker's start waits for the pauses.
    private static let startTimeout = Duration.seconds(2)

    package let resources: EngineResources
    private let parts: FlowComponents
    private let runs: Runs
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
        finder.pollEarly(for: lane)
    }

    package var waitingTasks: WaitingTaskReturn { WaitingTaskReturn(resources, state) }
    package var parked: ParkedTaskListing { parts.lines.listing }

    /// Loads the pauses before anything is consumed. If Redis does not respond, `run` loads them later.
    package func start() async {
        followRules()
        guard state.store != nil else { return }
        warnOfDroppedUpdates()
        for text in pool.consumed.compactMap(FlowKeyCheck.warning) { logger.warning("\(text)") }
        _ = try? await withTimeout(Self.startTimeout, "loading pauses", clock: clock) {
            try await self.followPauses()
        }
    }

    /// Runs the periodic jobs until it is cancelled.
    package func run() async {
        guard let store = state.store else { return await BackgroundLoop.run([linesLoop()]) }
        var loops = [linesLoop(), holdsLoop(store), duplicatesLoop(store), fairnessLoop()]
        if configuration.isStoreInBroker { loops.append(IndexedTaskReturn(resources, state).loop) }
        await BackgroundLoop.run(loops)
    }

    private func linesLoop() -> BackgroundLoop {
        BackgroundLoop(
            "checking pauses and parked tasks",
            every: .seconds(1),
            for: celery,
            sharesWakeUps: true,
            stopsWork: stopsWork
        ) { [self] _ in
            await partitionHeads.recheck()
            try await followPauses()
            if !broker.isDraining.load(ordering: .relaxed) { try await finder.poll() }
            try await reportExhaustedLimits()
            try await parts.classifier.servers.turns.reportWaits()
            return nil
        }
    }

    private func holdsLoop(_ store: any HoldStore) -> BackgroundLoop {
        let renewer = HoldRenewer(runs: runs, parts: parts, store: store)
        return BackgroundLoop(
            "renewing slots and claims",
            every: .seconds(3),
            for: celery,
            sharesWakeUps: true,
            stopsWork: stopsWork
        ) { [self] _ in
            try await renewer.renewAll()
            try await finder.keepOpen()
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
            await fleet.checkDueQueues()
            return nil
        }
    }

    /// Whether an error of a periodic job keeps tasks from starting until an operator fixes it.
    @Sendable
    private func stopsWork(_ error: any Error) -> Bool {
        ErrorKind(error).needsOperator && pool.lanes.all.contains(where: isControlled)
    }

    /// Whether a rule or a pause may apply to a queue's tasks.
    private func isControlled(_ lane: Lane) -> Bool { lane.hasFlowRules || !state.overrides.isEmpty }

    /// Records the exhausted limits, so that the monitor and the autoscaler can distinguish a line that waits for a
    /// limit from one that waits for a worker.
    private func reportExhaustedLimits() async throws {
        for name in pool.runners.read(\.exhaustedLimits).sorted(by: { $0.text < $1.text }) {
            try await state.store?.pauseThrottle(KeyedLine.refusals(of: name), for: ThrottleRequest.retryTimeout)
        }
    }

    private func warnOfDroppedUpdates() {
        let tasks = pool.lanes.all.flatMap(\.tasks.values).filter { known in
            guard let rules = known.rules.flow, rules.debounce != nil, let unique = rules.unique else { return false }
            return unique.stage != .waiting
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
}
