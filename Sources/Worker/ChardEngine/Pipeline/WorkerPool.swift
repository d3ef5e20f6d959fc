import CeleryProtocol
import ChardIO
import ChardPython
import Logging
import Synchronization

/// The queues that a worker consumes, and how many of their tasks run at once.
package final class WorkerPool: WorkerComponent {
    private struct Size {
        /// How many tasks may run at once in all queues, after pool control. Nil if only the queues' own limits apply.
        var total: Int?
        var autoscale: Autoscale?
    }

    /// The largest prefetch count that AMQP allows, which is also the largest size of the pool.
    private static let maxPrefetch = 65_535
    private static let maxRunners = 1024
    /// How many messages may be held in memory for a queue whose prefetch is unlimited.
    private static let maxHeldWithoutWindow = 1000
    /// How many messages a queue with a fairness rule prefetches beyond its concurrency.
    static let readAheadCount = 4

    package let context: WorkerContext
    /// All queues, including those that are no longer consumed.
    package let lanes: LaneTable
    package let runners: RunnerPool
    package let processes: ProcessPool
    /// Nil unless the worker runs a Python app.
    package let python: PythonPool?
    /// How many runs continue without a slot.
    package let lentSlots = Atomic<Int>(0)
    /// How many messages wait in memory, until their time or in a line.
    package let heldCount = Atomic<Int>(0)
    /// Whether a message may ever be replaced with a copy. See `Celery.movesSafely`.
    let mayMove: Bool
    /// While it is active, no message is moved.
    let alarm: BrokerAlarm
    let unmoved: UnmovedMessages
    /// Celery's `worker_disable_prefetch`.
    private let disablesPrefetch: Bool
    /// How many Python tasks are running. They are counted only if `disablesPrefetch` is set.
    private let pythonTasks = Atomic<Int>(0)
    /// The smallest prefetch of the consumed queues, or 65535 for no limit.
    package let prefetch: Int
    /// Whether more results wait for Redis than should be in memory.
    package let hasBacklog = Atomic<Bool>(false)
    private let suspended = Atomic<Bool>(false)
    private let broker: ConsumerHandle
    private let state: Mutex<Size>

    init(_ context: WorkerContext, _ broker: ConsumerHandle, events: EventSink, hasThreads: Bool) {
        self.context = context
        self.broker = broker
        let celery = context.celery
        let configuration = context.configuration
        mayMove = celery.movesSafely
        alarm = celery.brokerAlarm
        unmoved = UnmovedMessages(alarm: alarm, logger: context.logger)
        let lanes = configuration.consumedQueues.enumerated().map { index, queue in
            Lane(index: index, queue: queue, registry: celery.registry, catalogue: configuration.catalogue)
        }
        self.lanes = LaneTable(lanes)
        prefetch = lanes.map { $0.queue.prefetch == 0 ? Self.maxPrefetch : $0.queue.prefetch }.min() ?? 1

        let slots = lanes.reduce(0) { $0 + $1.queue.concurrency }
        let autoscale = configuration.worker.autoscale
        let initialSize = autoscale?.minimum ?? configuration.worker.concurrency
        state = Mutex(Size(total: initialSize, autoscale: autoscale))
        runners = RunnerPool(
            lanes: lanes.map { ($0.queue.priority, $0.queue.concurrency) },
            // The size of a Python pool must not limit the reports, which need no child.
            totalSlots: configuration.isPythonProcessDriver ? nil : initialSize,
            kombuOrder: configuration.python?.keepsKombuOrder == true ? configuration.broker.redis : nil,
            maxRunners: min(slots + 4, Self.maxRunners),
            hasThreads: hasThreads,
            now: { [clock = context.clock] in clock.now }
        )

        processes = ProcessPool(configuration.worker, source: configuration.source, logger: context.logger) {
            events.passOn($0, $1)
        }
        python = PythonPool(configuration, size: initialSize ?? slots, logger: context.logger)
        disablesPrefetch = python?.app.manifest.disablesPrefetch ?? false
        for lane in lanes { prepare(lane) }
    }

    private func prepare(_ lane: Lane) {
        guard lane.isShared else { return runners.excludeFromScreening(lane: lane.index) }
        // Any worker may move due messages to the turn queue, and then die.
        if !celery.broker.capabilities.contains(.exactDelays), !lane.queue.isAutoDeleted {
            lane.takesTurns.store(true, ordering: .relaxed)
        }
    }

    // MARK: Queues

    package var consumed: [Lane] { lanes.all.filter { $0.isConsumed.load(ordering: .relaxed) } }

    /// The consumed queues that are not paused.
    package var active: [Lane] { consumed.filter { !$0.isPaused.load(ordering: .relaxed) } }

    /// Starts consuming a queue. One that is not in queues.yaml gets the defaults.
    package func consume(_ queue: QueueSettings) {
        let (lane, isNew) = lanes.lane(of: queue.name) { index in
            runners.addLane(priority: queue.priority, slots: queue.concurrency)
            return Lane(index: index, queue: queue, registry: celery.registry, catalogue: configuration.catalogue)
        }
        if isNew {
            prepare(lane)
        } else {
            lane.isConsumed.store(true, ordering: .relaxed)
        }
        lane.wasCancelledByPause.store(false, ordering: .relaxed)
        broker.submit(.adjust(lane))
    }

    /// Cancels the consumer of a queue. Running tasks continue, and prefetched messages are requeued.
    package func cancel(_ lane: Lane) {
        lane.isConsumed.store(false, ordering: .relaxed)
        broker.submit(.adjust(lane))
    }

    /// Whether the worker takes no new tasks, for example because it is draining.
    package var isSuspended: Bool { suspended.load(ordering: .relaxed) }

    /// Stops or resumes consuming. Partitions are not affected, because they must be handed over in order.
    package func setSuspended(_ isSuspended: Bool) {
        suspended.store(isSuspended, ordering: .relaxed)
        adjustAll()
    }

    /// Whether a Swift task runs in the process pool.
    package var hasProcessTasks: Bool {
        celery.registry.all.contains { task in
            task.python == nil
                && (configuration.catalogue.settings(forTask: task.name)?.pool ?? task.options.pool) == .processes
        }
    }

    // MARK: Slots

    /// How many tasks may run at once in all, as `inspect stats` reports it.
    package var size: Int { state.withLock(\.total) ?? consumed.reduce(0) { $0 + $1.slots } }

    /// The size in the settings, before pool control.
    package var configuredSize: Int {
        configuration.worker.concurrency
            ?? lanes.all.reduce(0) { $0 + ($1.queue.isForStartup ? 0 : $1.queue.concurrency) }
    }

    /// Sets the total concurrency, to at least one. Running tasks continue. Each queue keeps its own limit, raised by
    /// as much as the pool exceeds its configured size.
    package func resize(to size: Int) {
        let size = max(1, min(size, Self.maxPrefetch))
        let lanes = lanes.all
        let extra = max(0, size - configuredSize)
        state.withLock { $0.total = size }
        for lane in lanes { lane.extraSlots.store(extra, ordering: .relaxed) }
        runners.setSlots(lanes.map(\.slots), total: size)
        processes.resize(to: processes.initialLimit + extra)
        python?.resize(to: size)
        adjustAll()
    }

    // MARK: Consumers

    /// The facts that determine a queue's consumer. Code that changes one of them must submit `adjust` afterwards.
    func facts(of lane: Lane) -> QueueFacts {
        // This is read first, so that the end of a yield is never seen together with the earlier window.
        let isYielding = lane.isYielding.load(ordering: .acquiring)
        return QueueFacts(
            kind: lane.kind,
            prefetch: lane.prefetchFacts,
            isConsumed: lane.isConsumed.load(ordering: .relaxed),
            isPaused: lane.isPaused.load(ordering: .relaxed),
            isSuspended: isSuspended,
            isFullOfLeases: isFull(lane),
            areChildrenBusy: areChildrenBusy,
            hasResultBacklog: hasBacklog.load(ordering: .relaxed) && lane.hasEarlyAcknowledgements,
            readsAhead: lane.readsAhead.load(ordering: .relaxed),
            isReturning: lane.isReturning.load(ordering: .relaxed),
            isYielding: isYielding,
            generation: lane.generation.load(ordering: .relaxed),
            takesTurns: lane.takesTurns.load(ordering: .relaxed),
            hasDelays: lane.hasDelays.load(ordering: .relaxed)
        )
    }

    /// Whether the queue must not be consumed now, because a message or its result would wait here for long.
    package func isHeldUp(_ lane: Lane) -> Bool { facts(of: lane).isHeldUp }

    /// Whether the queue should have a consumer now.
    package func takesMessages(_ lane: Lane) -> Bool { facts(of: lane).goal.consumer != nil }

    /// Cancels the queue's consumer until `subscribe`. Its prefetched messages stay in this worker.
    func yield(_ lane: Lane) {
        lane.isYielding.store(true, ordering: .relaxed)
        broker.submit(.adjust(lane))
    }

    /// Gives the queue a new consumer with a prefetch of `narrowWindow`, or with its whole prefetch if that is 0.
    func subscribe(_ lane: Lane, narrowWindow: Int) {
        lane.narrowWindow.store(narrowWindow, ordering: .relaxed)
        lane.generation.add(1, ordering: .relaxed)
        lane.isYielding.store(false, ordering: .releasing)
        broker.submit(.adjust(lane))
    }

    /// Requeues the queue's prefetched messages. Its consumer is cancelled meanwhile, or it would receive them again.
    func returnPrefetched(of lane: Lane) async {
        lane.isReturning.store(true, ordering: .relaxed)
        // The second time is for messages that were on their way.
        for _ in 0..<2 {
            broker.submit(.adjust(lane))
            await broker.waitForRequests()
        }
        lane.isReturning.store(false, ordering: .relaxed)
        broker.submit(.adjust(lane))
    }

    /// Whether a queue uses the shared prefetch limit. As under Celery, a Python app's queues have one limit together,
    /// unless `queues.yaml` gives a queue its own.
    package func sharesPrefetch(_ lane: Lane) -> Bool {
        guard python != nil, lane.isShared, let multiplier = configuration.worker.prefetchMultiplier else {
            return false
        }
        return lane.queue.concurrency == configuredSize
            && lane.queue.prefetch == min(multiplier * configuredSize, Self.maxPrefetch)
    }

    /// The shared prefetch limit, raised by the messages that wait here for long. It is 0 if there is no limit.
    package var sharedPrefetch: UInt16 {
        let lanes = lanes.all.filter(sharesPrefetch)
        guard let largestPrefetch = lanes.map({ Int($0.prefetch) - $0.keptPlaces }).max(), largestPrefetch > 0 else {
            return 0
        }
        let held = lanes.reduce(0) { $0 + unmoved.sharedPlaces(in: $1) }
        let limit = lanes.reduce(largestPrefetch) { $0 + $1.keptPlaces }
        // Like Celery, the worker lifts a limit that countdowns have raised beyond AMQP's largest.
        return held == 0 ? UInt16(clamping: limit) : UInt16(exactly: limit + held) ?? 0
    }

    /// Whether another countdown may wait in memory without keeping other messages out.
    func mayKeepCountdown(in lane: Lane) -> Bool {
        guard !lane.mayReplaceConsumer else { return true }
        var held = unmoved.count(in: lane)
        held.change(by: 1)
        return !held.crowds(prefetch: Int(lane.window), slots: lane.slots)
    }

    /// Changes the count of messages that wait in memory, and must not keep other messages out.
    func changeUnmovedCount(by change: Int, in lane: Lane) {
        guard change != 0 else { return }
        unmoved.changeWaiting(by: change, in: lane)
        if change > 0 || sharesPrefetch(lane) { broker.submit(.adjust(lane)) }
    }

    /// Changes the count of messages that wait in memory for a limit, until they start or are parked.
    func changeLimitedCount(by change: Int, in lane: Lane) {
        guard change != 0 else { return }
        unmoved.changeLimited(by: change, in: lane)
        if alarm.isActive, change > 0 || sharesPrefetch(lane) { broker.submit(.adjust(lane)) }
    }

    /// Gives a queue a new consumer if unmoved messages crowd its window, and the worker has nothing else to start.
    ///
    /// - Returns: Whether the window is still crowded.
    func makeRoomBesideUnmoved(in lane: Lane) -> Bool {
        let prefetch = Int(lane.window)
        guard unmoved.count(in: lane).crowds(prefetch: prefetch, slots: lane.slots), lane.mayReplaceConsumer else {
            return false
        }

        // A new consumer gets a whole window, in addition to the messages that are here.
        let load = runners.load(lane: lane.index)
        let isFullOfRateLimited = lane.rateLimitedCount.load(ordering: .relaxed) >= prefetch
        guard load.freeSlots > 0, load.waiting == 0, !isFullOfRateLimited, unmoved.hasMemory else { return true }
        unmoved.startWindow(in: lane)
        lane.generation.add(1, ordering: .relaxed)
        broker.submit(.adjust(lane))
        return false
    }

    /// Whether another message may wait briefly in memory. Such messages count against the prefetch, so they may use
    /// only half of it, or other tasks could not arrive.
    func mayHold(in lane: Lane) -> Bool {
        let window = Int(lane.window)
        return heldCount.load(ordering: .relaxed) < (window == 0 ? Self.maxHeldWithoutWindow : window / 2)
    }

    /// Records that a queue has waiting lines, and consumes its turn queue. Workers of version 0.3.0 and earlier move
    /// parked messages there.
    func noteLines(in lane: Lane) {
        guard lane.isShared else { return }
        lane.hasLines.store(true, ordering: .relaxed)
        if !lane.takesTurns.exchange(true, ordering: .relaxed) { broker.submit(.adjust(lane)) }
    }

    /// Records that a queue has a fairness rule, and lets it read ahead if its messages may be parked.
    func noteFairness(in lane: Lane) {
        guard !lane.isFair.load(ordering: .relaxed), lane.isShared, !lane.isFair.exchange(true, ordering: .relaxed)
        else { return }
        // Parked messages would escape the queue's TTL, maximum length or single active consumer.
        if lane.mayYield { setReadsAhead(true, in: lane) }
    }

    /// Lets a queue prefetch a few messages whatever its settings say, because fairness has to see what comes next.
    /// Messages that wait for long are parked, where all Chard workers can start them.
    func setReadsAhead(_ isOn: Bool, in lane: Lane) {
        guard lane.readsAhead.exchange(isOn, ordering: .relaxed) != isOn else { return }
        let hasSmallPrefetch = (1..<lane.queue.concurrency + Self.readAheadCount).contains(lane.queue.prefetch)
        if hasSmallPrefetch { changeKeptCount(by: isOn ? Self.readAheadCount : -Self.readAheadCount, in: lane) }
        broker.submit(.adjust(lane))
    }

    /// Whether prefetching is disabled and every Python child has a task, so that no message may wait here.
    package var areChildrenBusy: Bool { disablesPrefetch && pythonTasks.load(ordering: .relaxed) >= size }

    /// Whether tasks with leases have all slots of the queue, so that a message would wait here for long.
    package func isFull(_ lane: Lane) -> Bool {
        guard lane.hasLeases else { return false }
        return lane.leased.load(ordering: .relaxed) >= min(lane.slots, state.withLock(\.total) ?? .max)
    }

    /// Records that a run with a lease has freed its slot, and resumes the consumer if the queue was full.
    func released(_ hold: LeaseHold, _ lane: Lane) {
        guard hold.isCounted.exchange(false, ordering: .acquiringAndReleasing) else { return }
        let isFull = isFull(lane)
        lane.leased.subtract(1, ordering: .relaxed)
        if isFull { broker.submit(.adjust(lane)) }
    }

    func pythonTaskBegan() { changePythonTaskCount(by: 1) }
    func pythonTaskEnded() { changePythonTaskCount(by: -1) }

    /// With prefetching disabled, a worker whose children are all busy does not consume.
    private func changePythonTaskCount(by change: Int) {
        guard disablesPrefetch else { return }
        let (before, after) = pythonTasks.add(change, ordering: .relaxed)
        if (before >= size) != (after >= size) { adjustAll() }
    }

    func adjustAll() { broker.submit(consumed.map { .adjust($0) }) }

    /// Lets another task start while a run continues.
    func lendSlot(of lane: Lane) {
        lentSlots.add(1, ordering: .relaxed)
        runners.finished(lane: lane.index)
    }

    func takeBackSlot(of lane: Lane) {
        runners.resumed(lane: lane.index)
        lentSlots.subtract(1, ordering: .relaxed)
    }

    /// Changes the count of messages that wait here for long by `count`. The prefetch is raised by that count.
    func changeKeptCount(by count: Int, in lane: Lane) {
        let (before, after) = lane.kept.add(count, ordering: .relaxed)
        if PrefetchFacts.places(for: before) != PrefetchFacts.places(for: after) { broker.submit(.adjust(lane)) }
    }

    // MARK: Scaling

    /// The range of the pool's size. Nil without autoscaling.
    package var autoscale: Autoscale? {
        get { state.withLock(\.autoscale) }
        set { state.withLock { $0.autoscale = newValue } }
    }

    /// The autoscaler's state (`celery/worker/autoscale.py`, `Autoscaler`). Nil without autoscaling.
    package var autoscaler: AutoscalerState? {
        guard let range = autoscale else { return nil }
        let counts = runners.counts
        return AutoscalerState(
            maximum: range.maximum,
            minimum: range.minimum,
            current: size,
            tasks: counts.running + counts.waiting
        )
    }

    /// Changes the autoscaler's range, and resizes the pool at once if its size is outside. A nil bound stays
    /// unchanged.
    package func setAutoscale(maximum: Int?, minimum: Int?) {
        let range = state.withLock { state -> Autoscale? in
            guard let old = state.autoscale else { return nil }
            let new = Autoscale(maximum ?? old.maximum, minimum ?? old.minimum)
            state.autoscale = new
            return new
        }
        guard let range else { return }
        let wanted = min(max(size, range.minimum), range.maximum)
        if wanted != size { resize(to: wanted) }
        broker.waker.wake()
    }
}
