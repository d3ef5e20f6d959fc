import ChardIO
import DequeModule
import Foundation
import Synchronization

/// The threads that run tasks.
///
/// One runner takes what piled up and runs task after task within one Swift task (`Task.immediate`), so that a body
/// which never suspends costs no scheduling and no allocation. The first that suspends keeps that Swift task for itself
/// (see `RunnerTask`), and the thread begins another for the rest. It continues on the pool's threads too, which are
/// the preferred executor, so user code never occupies Swift's shared threads, where control replies and the monitor
/// live. While a body burns or blocks its thread, another runner is added for the rest (see `relieve`); a surplus one
/// parks again.
package final class RunnerPool: TaskExecutor, Sendable {
    /// Runs one delivery after the other, each from its admission to its settlement, until one suspends or none is left.
    package typealias Handler =
        @Sendable (_ entry: PriorityDispatch.Entry, _ lane: Int, _ task: RunnerTask, _ next: Next) async -> Void
    /// The next delivery, unless a task wants to go on first or this runner is not needed for it.
    package typealias Next = @Sendable () -> (PriorityDispatch.Entry, Int)?

    private enum Work {
        case job(UnownedJob)
        case delivery(PriorityDispatch.Entry, lane: Int)
    }

    private struct State {
        var scheduler: Scheduler
        /// The scheduler's actions, which one thread at a time carries out.
        var actions: [Scheduler.Action] = []
        var isPerforming = false
        var perform: (@Sendable (Scheduler.Action) -> Void)?
        var jobs: Deque<UnownedJob> = []
        var parked: [Runner] = []
        var runnerCount = 0
        /// How much work was handed out so far; standing still while work waits means that every runner is held up.
        var handedOut = 0
        var handedOutAtLastLook = 0
        var isStopped = false
        let now: @Sendable () -> MonotonicTime

        var hasWork: Bool { !jobs.isEmpty || scheduler.dispatch.hasNext }
        var activeCount: Int { runnerCount - parked.count }

        mutating func nextDelivery() -> (entry: PriorityDispatch.Entry, lane: Int)? {
            guard let next = scheduler.dispatch.next(now: now) else { return nil }
            handedOut += 1
            return next
        }

        mutating func handle(_ event: Scheduler.Event) -> Scheduler.Step? {
            var step: Scheduler.Step?
            for action in scheduler.handle(event, now: now()) {
                if case .proceed(let next) = action { step = next } else { actions.append(action) }
            }
            return step
        }

        /// Returns whether the caller must carry out the actions.
        mutating func beginPerforming() -> Bool { !actions.isEmpty && !exchange(&isPerforming, with: true) }
    }

    /// A thread of the pool.
    private final class Runner: Sendable {
        let bell = DispatchSemaphore(value: 0)
    }

    /// `announceWaiting` takes the locks of the lane table, the event sink and the key ring under this one. Code that holds
    /// one of those must not call the pool, or resume a task that runs on it.
    private let state: Mutex<State>
    private let maxRunners: Atomic<Int>
    private let hasThreads: Bool
    private let hooks = Mutex<Hooks?>(nil)

    /// - Parameters:
    ///   - lanes: Priority and slots of each queue.
    ///   - totalSlots: How many tasks may run at once in all; nil for as many as the lanes allow.
    ///   - kombuOrder: The broker's settings, if the lanes are served in kombu's order.
    ///   - maxRunners: How many threads there may be; beyond that, blocked bodies hold up the others.
    ///   - hasThreads: Without threads, work happens only in `step`.
    init(
        lanes: [(priority: Int, slots: Int)],
        totalSlots: Int?,
        kombuOrder: RedisBrokerSettings? = nil,
        maxRunners: Int,
        hasThreads: Bool = true,
        now: @escaping @Sendable () -> MonotonicTime = { .now }
    ) {
        self.hasThreads = hasThreads
        let dispatch = PriorityDispatch(lanes: lanes, totalSlots: totalSlots, kombuOrder: kombuOrder)
        state = Mutex(State(scheduler: Scheduler(dispatch), now: now))
        self.maxRunners = Atomic(max(2, maxRunners))
    }

    private struct Hooks: Sendable {
        var handle: Handler
        var idle: @Sendable () -> Void
    }

    /// Says how a delivery is handled, and what a runner does before it parks; to be called once, before the first
    /// delivery.
    package func connect(handle: @escaping Handler, idle: @escaping @Sendable () -> Void) {
        hooks.withLock { $0 = Hooks(handle: handle, idle: idle) }
    }

    // MARK: The scheduler

    /// - Parameter perform: Carries out an action. It runs outside of the pool's lock, and must not block.
    func connect(scheduler perform: @escaping @Sendable (Scheduler.Action) -> Void) {
        state.withLock { $0.perform = perform }
    }

    /// Returns the next step, if the event is about a turn that keeps its slot.
    @discardableResult
    func send(_ event: Scheduler.Event) -> Scheduler.Step? {
        var step: Scheduler.Step?
        schedule { step = $0.handle(event) }
        return step
    }

    func read<Value: Sendable>(_ value: (Scheduler) -> Value) -> Value { state.withLock { value($0.scheduler) } }

    /// For a change that has a result.
    func change<Value: Sendable>(_ body: (inout Scheduler) -> Value) -> Value {
        var value: Value?
        schedule { state in
            state.scheduler.now = state.now()
            value = body(&state.scheduler)
            _ = state.handle(.deadline)
        }
        return value!
    }

    private func schedule(_ change: (inout State) -> Void) {
        var isPerformer = false
        wakeOne { state in
            change(&state)
            isPerformer = state.beginPerforming()
        }
        while isPerformer {
            let (actions, perform) = state.withLock { state in
                state.isPerforming = !state.actions.isEmpty
                return (exchange(&state.actions, with: []), state.perform)
            }
            for action in actions { perform?(action) }
            isPerformer = !actions.isEmpty
        }
    }

    // MARK: From the connection

    /// Takes over the deliveries of one read, but for those of some lanes, and some by their index.
    func push(_ batch: DeliveryBatch, lanes: [Lane], without: Set<Int> = [], except: Set<Int> = [], at time: MonotonicTime? = nil) {
        schedule { state in
            for index in batch.deliveries.indices where except.isEmpty || !except.contains(index) {
                guard let lane = Lane.index(ofChannel: batch.deliveries[index].channel), lane < lanes.count else {
                    continue
                }
                guard without.isEmpty || !without.contains(lane) else { continue }
                let epoch = lanes[lane].epoch.load(ordering: .relaxed)
                var entry = PriorityDispatch.Entry(batch: batch, index: index, epoch: epoch, receivedAt: time)
                entry.isForFreeSlot = lanes[lane].narrowWindow.load(ordering: .relaxed) > 0
                if lanes[lane].isDue(batch, index) { entry.rank = .due }
                state.scheduler.dispatch.add(entry, lane: lane)
            }
            if state.scheduler.watchesDeliveries { _ = state.handle(.delivered) }
        }
    }

    /// Puts one delivery (back) among those that wait.
    func push(_ entry: PriorityDispatch.Entry, lane: Int) {
        schedule { state in
            state.scheduler.dispatch.add(entry, lane: lane)
            if state.scheduler.watchesDeliveries { _ = state.handle(.delivered) }
        }
    }

    /// Takes out what has not started, of one lane or of all.
    ///
    /// - Parameter isAll: Whether to include the messages that wait for a limit.
    func removeWaiting(lane: Int?, isAll: Bool) -> [(entry: PriorityDispatch.Entry, lane: Int)] {
        change { $0.removeWaiting(lane: lane, isAll: isAll) }
    }

    func load(lane: Int) -> PriorityDispatch.LaneLoad { state.withLock { $0.scheduler.load(lane: lane) } }

    func charge(_ contest: PriorityDispatch.Entry.Contest, lane: Int) {
        state.withLock { state in state.scheduler.dispatch.charge(contest, lane: lane, now: state.now()) }
    }

    /// See `FairShares.setPaused`.
    func setPaused(_ isPaused: Bool, _ share: Share, lane: Int) {
        state.withLock { state in
            let now = state.now()
            state.scheduler.dispatch.queues[lane].shares.setPaused(isPaused, share, at: now)
        }
    }

    func excludeFromScreening(lane: Int) { state.withLock { $0.scheduler.dispatch.excludeFromScreening(lane: lane) } }

    /// See `PriorityDispatch.announceWaiting`. No runner takes a delivery meanwhile, so `tell` has the first word.
    func announceWaiting(limit: Int, _ tell: (inout PriorityDispatch.Entry, _ lane: Int) -> Void) {
        state.withLock { $0.scheduler.dispatch.announceWaiting(limit: limit, tell) }
    }

    /// What has not started.
    package func waitingEntries(limit: Int) -> [(entry: PriorityDispatch.Entry, lane: Int)] {
        state.withLock { $0.scheduler.entries(limit: limit) }
    }

    /// A task has ended; its slot is free.
    func finished(lane: Int) {
        wakeOne { $0.scheduler.dispatch.finished(lane: lane) }
    }

    /// Counts the tasks whose acknowledgement a serial partition waits for.
    func changeUnconfirmed(by change: Int, lane: Int) {
        wakeOne { $0.scheduler.dispatch.queues[lane].unconfirmed += change }
    }

    /// A delivery that had given its slot back takes one again, even if there is none.
    func resumed(lane: Int) {
        state.withLock { $0.scheduler.dispatch.resumed(lane: lane) }
    }

    /// Adds a runner if work waits and nothing was handed out since the last look. To be called every few milliseconds
    /// while anything is in flight.
    package func relieve() {
        let wanted = state.withLock { state -> Wanted in
            let isStuck = state.handedOut == state.handedOutAtLastLook
            state.handedOutAtLastLook = state.handedOut
            guard isStuck, state.hasWork else { return .none }
            return want(&state)
        }
        satisfy(wanted)
    }

    /// Adds a runner for the rest at once: the caller is about to block its thread.
    func willBlock() {
        let wanted = state.withLock { state -> Wanted in
            state.hasWork && state.activeCount < 2 ? want(&state) : .none
        }
        satisfy(wanted)
    }

    /// Makes room for the deliveries of one queue more; its number is the next one.
    func addLane(priority: Int, slots: Int) {
        state.withLock { $0.scheduler.dispatch.addLane(priority: priority, slots: slots) }
        allowRunners(forSlots: slots)
    }

    /// Changes how many tasks of each lane, and of all together, may run at once. What runs goes on.
    func setSlots(_ slots: [Int], total: Int?) {
        allowRunners(forSlots: 0, atLeast: slots.reduce(0, +))
        wakeOne { state in
            for (lane, count) in slots.enumerated() { state.scheduler.dispatch.setSlots(count, lane: lane) }
            state.scheduler.dispatch.setTotalSlots(total ?? .max)
        }
        relieve()
    }

    private func allowRunners(forSlots more: Int, atLeast slots: Int = 0) {
        let current = maxRunners.load(ordering: .relaxed)
        maxRunners.store(min(1024, max(current + more, slots + 4)), ordering: .relaxed)
    }

    /// How many threads there may be.
    package var limit: Int { maxRunners.load(ordering: .relaxed) }

    /// Deliveries that wait and that run, threads in all and those at work, and suspended tasks that could go on.
    package var counts: (waiting: Int, running: Int, threads: Int, active: Int, jobs: Int) {
        state.withLock {
            ($0.scheduler.waitingCount, $0.scheduler.dispatch.runningCount, $0.runnerCount, $0.activeCount, $0.jobs.count)
        }
    }

    package func running(lane: Int) -> Int { state.withLock { $0.scheduler.dispatch.running(lane: lane) } }

    /// Lets the threads end once they have nothing to do, and lets go of what `connect` was given.
    package func stop() {
        // Released outside the lock, because the deinit of what they hold may call `stop` again.
        _ = hooks.withLock { $0.take() }
        _ = state.withLock { $0.perform.take() }
        let runners = state.withLock { state in
            state.isStopped = true
            defer { state.parked = [] }
            return state.parked
        }
        for runner in runners { runner.bell.signal() }
    }

    // MARK: TaskExecutor

    /// Takes a task that goes on after a suspension.
    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        wakeOne { $0.jobs.append(job) }
    }

    // MARK: Threads

    private enum Wanted {
        case none
        case parked(Runner)
        case new
    }

    private func want(_ state: inout State) -> Wanted {
        if let runner = state.parked.popLast() { return .parked(runner) }
        guard hasThreads, state.runnerCount < maxRunners.load(ordering: .relaxed) else { return .none }
        state.runnerCount += 1
        return .new
    }

    private func satisfy(_ wanted: Wanted) {
        switch wanted {
        case .none: break
        case .parked(let runner): runner.bell.signal()
        case .new: startThread()
        }
    }

    /// Changes the state and, if there is work now and nobody awake, wakes a runner.
    private func wakeOne(_ change: (inout State) -> Void) {
        let wanted = state.withLock { state -> Wanted in
            change(&state)
            guard state.activeCount == 0, state.hasWork else { return .none }
            return want(&state)
        }
        satisfy(wanted)
    }

    private func startThread() {
        let thread = Thread { [self] in
            ThreadName.set("chard-runner")
            run(Runner())
        }
        thread.stackSize = 8 << 20
        thread.start()
    }

    private func run(_ runner: Runner) {
        guard let hooks = hooks.withLock({ $0 }) else { return }
        var before = Int.max
        while let work = next(runner, before: &before, idle: hooks.idle) { perform(work, hooks) }
    }

    /// Does one piece of work on the caller's thread. Returns false if there was none.
    func step() -> Bool {
        guard let hooks = hooks.withLock({ $0 }), let work = state.withLock({ take(&$0) }) else { return false }
        perform(work, hooks)
        return true
    }

    private func perform(_ work: Work, _ hooks: Hooks) {
        switch work {
        case .job(let job): job.runSynchronously(on: asUnownedTaskExecutor())
        case .delivery(let entry, let lane):
            let task = RunnerTask()
            let handle = Task.immediate(executorPreference: self) {
                await hooks.handle(entry, lane, task, nextDelivery)
                task.end()
            }
            task.returned(handle)
        }
    }

    @Sendable
    private func nextDelivery() -> (PriorityDispatch.Entry, Int)? {
        state.withLock { state in
            guard state.jobs.isEmpty, state.activeCount == 1, let next = state.nextDelivery() else { return nil }
            return (next.entry, next.lane)
        }
    }

    /// The runner's next piece of work; parks while there is none. Nil when the pool has stopped.
    ///
    /// - Parameter before: The count of work handed out when the last piece was taken.
    private func next(_ runner: Runner, before: inout Int, idle: () -> Void) -> Work? {
        while true {
            let (work, isStopped) = state.withLock { state -> (Work?, Bool) in
                // Others got so much done meanwhile that one runner less does for what is left.
                let isSurplus = state.activeCount > 1 && before < state.handedOut - 64
                if !isSurplus, let work = take(&state) {
                    before = state.handedOut
                    return (work, false)
                }
                if state.isStopped { state.runnerCount -= 1 } else { state.parked.append(runner) }
                return (nil, state.isStopped)
            }
            if let work { return work }
            idle()
            if isStopped { return nil }
            runner.bell.wait()
            before = .max
        }
    }

    private func take(_ state: inout State) -> Work? {
        if let job = state.jobs.popFirst() {
            state.handedOut += 1
            return .job(job)
        }
        if let (entry, lane) = state.nextDelivery() { return .delivery(entry, lane: lane) }
        return nil
    }
}
