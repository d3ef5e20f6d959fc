import CeleryProtocol
import ChardIO
import ChardPython
import Logging
import Synchronization

/// The queues that a worker consumes, and how many of their tasks run at once.
package final class WorkerPool: WorkerComponent {
    private struct Size {
        /// How many tasks may run at once in all, after pool control; nil: as many as the queues allow.
        var total: Int?
        var autoscale: Autoscale?
    }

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
    /// Celery's `worker_disable_prefetch`, and the Python tasks that run while it is set.
    private let disablesPrefetch: Bool
    private let pythonTasks = Atomic<Int>(0)
    /// How many messages may be here at once; 65535 for no limit.
    package let prefetch: Int
    /// Whether more results wait for Redis than should be in memory.
    package let hasBacklog = Atomic<Bool>(false)
    let hasFairLanes = Atomic<Bool>(false)
    private let suspended = Atomic<Bool>(false)
    private let broker: ConsumerHandle
    private let state: Mutex<Size>

    init(_ context: WorkerContext, _ broker: ConsumerHandle, events: EventSink, hasThreads: Bool) {
        self.context = context
        self.broker = broker
        let celery = context.celery
        let configuration = context.configuration
        let lanes = configuration.consumedQueues.enumerated().map { index, queue in
            Lane(index: index, queue: queue, registry: celery.registry, catalogue: configuration.catalogue)
        }
        self.lanes = LaneTable(lanes)
        prefetch = lanes.map { $0.queue.prefetch == 0 ? 65_535 : $0.queue.prefetch }.min() ?? 1
        let slots = lanes.reduce(0) { $0 + $1.queue.concurrency }
        let autoscale = configuration.worker.autoscale
        let initialSize = autoscale?.minimum ?? configuration.worker.concurrency
        state = Mutex(Size(total: initialSize, autoscale: autoscale))
        runners = RunnerPool(
            lanes: lanes.map { ($0.queue.priority, $0.queue.concurrency) },
            // The size of a Python pool must not limit the reports, which need no child.
            totalSlots: configuration.isPythonProcessDriver ? nil : initialSize,
            kombuOrder: configuration.python?.keepsKombuOrder == true ? configuration.broker.redis : nil,
            maxRunners: min(slots + 4, 1024),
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
        if isNew { prepare(lane) }
        if !isNew { lane.isConsumed.store(true, ordering: .relaxed) }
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

    /// Partitions are not affected here, because they must be handed over in order.
    package func setSuspended(_ isSuspended: Bool) {
        suspended.store(isSuspended, ordering: .relaxed)
        adjustAll()
    }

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

    /// Sets the total concurrency, to at least one. Running tasks continue. Each queue keeps its own limit, raised by as much as
    /// the pool exceeds its configured size.
    package func resize(to size: Int) {
        let size = max(1, min(size, 65_535))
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

    /// Whoever changes one of these submits `adjust` afterwards.
    func facts(of lane: Lane) -> QueueFacts {
        // First, so that the end of a yield is never seen together with the earlier window.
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

    /// Whether the lane must not consume now, because a message or its result would wait here for long.
    package func isHeldUp(_ lane: Lane) -> Bool { facts(of: lane).isHeldUp }

    /// Whether the lane should have a consumer now.
    package func takesMessages(_ lane: Lane) -> Bool { facts(of: lane).goal.consumer != nil }

    /// Cancels the lane's consumer until `subscribe`. Its prefetched messages stay.
    func yield(_ lane: Lane) {
        lane.isYielding.store(true, ordering: .relaxed)
        broker.submit(.adjust(lane))
    }

    /// Gives the lane a new, empty window: a narrow one, or the whole prefetch for 0.
    func subscribe(_ lane: Lane, narrowWindow: Int) {
        lane.narrowWindow.store(narrowWindow, ordering: .relaxed)
        lane.generation.add(1, ordering: .relaxed)
        lane.isYielding.store(false, ordering: .releasing)
        broker.submit(.adjust(lane))
    }

    /// Requeues the lane's prefetched messages. It has no consumer meanwhile, which would take them again.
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

    /// As under Celery, a Python app's queues have one prefetch limit together, unless `queues.yaml` gives one its own.
    package func sharesPrefetch(_ lane: Lane) -> Bool {
        guard python != nil, lane.isShared, let multiplier = configuration.worker.prefetchMultiplier else {
            return false
        }
        return lane.queue.concurrency == configuredSize
            && lane.queue.prefetch == min(multiplier * configuredSize, 65_535)
    }

    package var sharedPrefetch: UInt16 {
        let lanes = lanes.all.filter(sharesPrefetch)
        guard let most = lanes.map({ Int($0.prefetch) - $0.keptPlaces }).max(), most > 0 else { return 0 }
        return UInt16(clamping: lanes.reduce(most) { $0 + $1.keptPlaces })
    }

    /// A held message takes a place of the prefetch. If held messages took all places, other tasks could not arrive.
    func mayHold(in lane: Lane) -> Bool {
        let window = Int(lane.window)
        return heldCount.load(ordering: .relaxed) < (window == 0 ? 1000 : window / 2)
    }

    /// Workers of 0.3.0 and earlier move parked messages to the turn queue, so that is consumed too.
    func noteLines(in lane: Lane) {
        guard lane.isShared else { return }
        lane.hasLines.store(true, ordering: .relaxed)
        if !lane.takesTurns.exchange(true, ordering: .relaxed) { broker.submit(.adjust(lane)) }
    }

    func noteFairness(in lane: Lane) {
        guard !lane.isFair.load(ordering: .relaxed), lane.isShared, !lane.isFair.exchange(true, ordering: .relaxed)
        else { return }
        hasFairLanes.store(true, ordering: .relaxed)
        // Parked messages would escape the queue's TTL, maximum length or single active consumer.
        if lane.mayYield { setReadsAhead(true, in: lane) }
    }

    /// Fairness has to see what comes next, so the lane prefetches a few messages whatever its settings say. They are
    /// parked if they wait for long, where all Chard workers can start them.
    func setReadsAhead(_ isOn: Bool, in lane: Lane) {
        guard lane.readsAhead.exchange(isOn, ordering: .relaxed) != isOn else { return }
        if (1..<lane.queue.concurrency + 4).contains(lane.queue.prefetch) { keeps(isOn ? 4 : -4, lane) }
        broker.submit(.adjust(lane))
    }

    /// Whether prefetching is disabled and every Python child has a task, so that no message may wait here.
    package var areChildrenBusy: Bool { disablesPrefetch && pythonTasks.load(ordering: .relaxed) >= size }

    /// Whether tasks with leases have all slots of the lane, so that a message would wait here for long.
    package func isFull(_ lane: Lane) -> Bool {
        guard lane.hasLeases else { return false }
        return lane.leased.load(ordering: .relaxed) >= min(lane.slots, state.withLock(\.total) ?? .max)
    }

    /// The slot of a run with a lease is free.
    func released(_ hold: LeaseHold, _ lane: Lane) {
        guard hold.isCounted.exchange(false, ordering: .acquiringAndReleasing) else { return }
        let isFull = isFull(lane)
        lane.leased.subtract(1, ordering: .relaxed)
        if isFull { broker.submit(.adjust(lane)) }
    }

    /// A Python task has begun or ended. With prefetching disabled, a worker whose children are all busy does not consume.
    func countPythonTask(_ change: Int) {
        guard disablesPrefetch else { return }
        let (before, after) = pythonTasks.add(change, ordering: .relaxed)
        if (before >= size) != (after >= size) { adjustAll() }
    }

    private func adjustAll() { broker.submit(consumed.map { .adjust($0) }) }

    /// Lets another task start while a run continues.
    func lendSlot(of lane: Lane) {
        lentSlots.add(1, ordering: .relaxed)
        runners.finished(lane: lane.index)
    }

    func takeBackSlot(of lane: Lane) {
        runners.resumed(lane: lane.index)
        lentSlots.subtract(1, ordering: .relaxed)
    }

    /// Counts the messages that wait here for long, and raises the prefetch by that number.
    func keeps(_ count: Int, _ lane: Lane) {
        let (before, after) = lane.kept.add(count, ordering: .relaxed)
        if PrefetchFacts.places(for: before) != PrefetchFacts.places(for: after) { broker.submit(.adjust(lane)) }
    }

    // MARK: Scaling

    /// Nil without autoscaling.
    package var autoscale: Autoscale? {
        get { state.withLock(\.autoscale) }
        set { state.withLock { $0.autoscale = newValue } }
    }

    /// The autoscaler's state (`celery/worker/autoscale.py`, `Autoscaler`); nil without autoscaling.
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

    /// Changes the range, and the size at once if it lies outside; a bound that is nil stays.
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
