import ChardChildProcesses
import ChardIO
import ChardPython
import DequeModule
import Foundation
import Logging
import Synchronization

/// Dispatches jobs to Python children. Its extensions stop jobs and manage the processes.
///
/// A child of the prefork pool gets its next task only when it is idle. So a short task never waits behind a long one,
/// and a crash affects only the task that was running.
package final class PythonPool: Sendable {
    struct State {
        /// The children of each role, indexed by the role's raw value.
        var groups: [PythonChildGroup]
        /// The current main process. Nil while it is being replaced.
        var main: PythonMainProcess?
        /// Main processes of older code that have not exited.
        var oldMains: [PythonMainProcess] = []
        var host: Host?
        /// The heartbeat interval in milliseconds, which the `connected` order carries. Nil while the worker is
        /// disconnected.
        var connection: UInt32?
        var lastChildID = 0
        /// When the request began that is blocking the main process. Nil unless it has exceeded `handlerLimit`.
        var blockedSince: MonotonicTime?
        /// Whether the worker has been asked to stop.
        var isEnding = false
        /// Whether the pool accepts no more tasks. It still serves requests to the helper.
        var isDraining = false
        /// Whether the pool accepts no more jobs and starts no more processes.
        var isStopped = false
        /// Whether the worker has killed the processes, so that their exit status is not the app's.
        var isKilled = false
        var exitStatus: Int32 = 0
        /// The version of the app's code in the newest main process.
        var appVersion: String?
        /// How many children in a row have exited before they were ready.
        var failedStarts = 0
        /// The earliest time at which a child may be forked.
        var nextStart = MonotonicTime(nanoseconds: 0)
        var counts = ProcessPoolCounts()
        /// The peak memory in bytes of the smallest child that was killed for lack of memory since the last check.
        var peakOfMemoryKills: Int?

        subscript(role: PythonRole) -> PythonChildGroup {
            _read { yield groups[Int(role.rawValue)] }
            _modify { yield &groups[Int(role.rawValue)] }
        }
    }

    /// How long a task or the app's cleanup may continue after it should have stopped.
    static let exitLimit = Duration.seconds(10)

    package let app: PythonApp
    package let kind: PythonManifest.Pool
    /// Why the worker does not guard its container's memory limit. Nil if it does.
    package let whyMemoryIsUnguarded: String?
    let settings: WorkerSettings
    let logger: Logger
    let state: Mutex<State>
    /// Whether a process has reported that the app records its own span for each run.
    let isInstrumented = Atomic<Bool>(false)
    private let lastJob = Atomic<UInt32>(0)

    /// Returns nil unless the worker runs a Python app.
    ///
    /// - Parameter size: How many tasks may run at once.
    init?(_ configuration: WorkerConfiguration, size: Int, logger: Logger) {
        guard let python = configuration.python, let app = PythonApp.current, let kind = python.manifest.pool else {
            return nil
        }
        self.app = app
        self.kind = kind
        settings = configuration.worker
        self.logger = logger

        let group = ControlGroup.own
        whyMemoryIsUnguarded = Self.reasonNotToGuardMemory(app)
        let eventLoops = kind.forks ? min(size, group.cores(of: ProcessInfo.processInfo.activeProcessorCount)) : 1
        let hasAsyncTasks = python.tasks.contains { $0.asyncConcurrency != nil }
        // The groups are in the order of `PythonRole`.
        let groups = [
            PythonChildGroup(
                size: kind.forks ? size : 1,
                isExclusive: kind.runsOneTaskPerChild,
                replacesAfterExit: kind.forks
            ),
            PythonChildGroup(
                size: hasAsyncTasks ? eventLoops : 0,
                isExclusive: false,
                maxJobs: app.manifest.asyncConcurrency
            ),
            PythonChildGroup(size: 1, isExclusive: true),
        ]
        state = Mutex(State(groups: groups, appVersion: app.loader.appVersion))
    }

    func takeJobNumber() -> UInt32 { lastJob.wrappingAdd(1, ordering: .relaxed).newValue }

    /// Waits for a child, and then for the end of the job.
    func perform(_ job: PythonJob) async -> PythonJob.Completion {
        await withCheckedContinuation { continuation in
            job.state.withLock { $0.continuation = continuation }
            let (next, isRejected) = state.withLock { state -> ((PythonJob, Fork)?, Bool) in
                guard !state.isStopped, job.run == nil || !state.isDraining else { return (nil, true) }
                state[job.role].waiting.append(job)
                return (state[job.role].assignNext(), false)
            }
            if isRejected { return job.finish(.withdrawn) }
            if let (job, fork) = next { begin(job, on: fork) }
        }
    }

    /// Gives waiting jobs to the children that can take them.
    func dispatch(_ role: PythonRole) {
        while let (job, fork) = state.withLock({ $0[role].assignNext() }) { begin(job, on: fork) }
    }

    private func begin(_ job: PythonJob, on fork: Fork) {
        guard let observer = job.observer else { return hand(job, to: fork) }
        observer.willBegin(job) { [self] mayBegin in
            if mayBegin {
                hand(job, to: fork)
            } else {
                unassign(job)
            }
        }
    }

    /// Frees the child that was reserved for a job that may not begin.
    private func unassign(_ job: PythonJob) {
        state.withLock { state in
            if let position = state[job.role].position(of: job) {
                _ = state[job.role].removeJob(job.number, at: position)
            }
        }
        job.finish(.notAcknowledged)
        maintain()
        dispatch(job.role)
    }

    private func hand(_ job: PythonJob, to fork: Fork) {
        let now = MonotonicTime.now
        fork.send(job.frame)
        // A stop that came earlier could not reach the child.
        let signal = job.state.withLock { state in
            state.fork = fork
            state.handedAt = now
            return state.signal
        }
        if let signal { return send(.signal(signal), to: job) }
        if job.run?.state.withLock({ $0.stop != nil }) == true { job.interrupt() }
    }

    /// Withdraws the tasks that wait for a child, and accepts no more.
    package func drain() {
        let jobs = state.withLock { state in
            state.isDraining = true
            state[.helper].isHeld = false
            defer { for role in PythonRole.taskRoles { state[role].waiting = [] } }
            return Array(state[.tasks].waiting) + state[.asyncTasks].waiting
        }
        for job in jobs { job.finish(.withdrawn) }
        dispatch(.helper)
    }

    // MARK: Reports of children

    /// Handles a frame from the child with this ID.
    func received(_ bytes: [UInt8], from id: Int, _ role: PythonRole) {
        var frame = PoolFrameReader(bytes)
        guard let report = frame.byte().flatMap(PythonFrame.Report.init), let number = frame.uint32() else {
            return killForInvalidFrame(id, role)
        }
        switch report {
        case .ready:
            // In this report, the number is 1 if the app records its own spans.
            if number == 1 { isInstrumented.store(true, ordering: .relaxed) }
            becameReady(id, role)
        case .finished: finished(id, role)
        case .signalled: signalled(id, during: number)
        case .end:
            guard let end = PythonJobResult(&frame) else { return killForInvalidFrame(id, role) }
            jobEnded(number, as: end, in: id, role)
        case .outcome:
            guard PythonJobResult(&frame) != nil else { return killForInvalidFrame(id, role) }
            taskEnded(number, in: id, role)
        case .call: receivedCall(&frame, forJob: number, in: id, role)
        }
    }

    private func receivedCall(_ frame: inout PoolFrameReader, forJob number: UInt32, in id: Int, _ role: PythonRole) {
        let job = state.withLock { state -> PythonJob? in
            guard let position = state[role].position(of: id) else { return nil }
            return state[role].children[position].jobs[number]
        }
        job?.state.withLock { $0.hasCalled = true }
        guard let job, let json = frame.content() else { return }

        var attachments: [[UInt8]] = []
        while let attachment = frame.content() { attachments.append(attachment) }
        job.observer?.job(job, didCall: json, attachments: attachments)
    }

    /// Handles the end of an async task whose background work still runs. The job no longer blocks the event loop, so
    /// its child can take other jobs.
    private func taskEnded(_ number: UInt32, in id: Int, _ role: PythonRole) {
        state.withLock { state in
            guard let position = state[role].position(of: id) else { return }
            state[role].children[position].jobs[number]?.state.withLock { $0.hasTaskEnded = true }
            state[role].children[position].overdue.remove(number)
        }
        dispatch(role)
    }

    /// Finishes a job, recycles its child if that is due, and starts the next job.
    private func jobEnded(_ number: UInt32, as end: PythonJobResult, in id: Int, _ role: PythonRole) {
        let recycles = kind.forks && role != .helper
        let isTooLarge = recycles && exceedsMemoryLimit(id, role)
        var child: Fork?
        let (job, isRetiring, next) = state.withLock { state -> (PythonJob?, Bool, (PythonJob, Fork)?) in
            guard let position = state[role].position(of: id) else { return (nil, false, nil) }
            let job = state[role].removeJob(number, at: position)
            if end.measurement != nil { child = state[role].children[position].fork }

            let hasReachedTaskLimit = state[role].children[position].jobsDone >= settings.maxTasksPerChild ?? .max
            let isDue = isTooLarge || hasReachedTaskLimit
            let shouldRecycle = isDue && state[role].mayRecycle(at: position)
            // After `SystemExit` the state of a process is unknown.
            let hasExited = end.kind == .exited && state[role].isExclusive
            if recycles, shouldRecycle || hasExited, !state[role].children[position].isRetiring {
                state[role].children[position].isRetiring = true
                if shouldRecycle {
                    state.counts.recycled += 1
                    let flags = PythonFrame.Interruption.recycle.flags
                    state[role].children[position].fork.send(PythonFrame.order(.interrupt, job: number, flags: flags))
                }
            }
            return (job, state[role].children[position].isRetiring, state[role].assignNext())
        }

        if let job, let measurement = end.measurement, let child { job.record(measurement, in: child) }
        job?.finish(.reported(end))
        if let (job, fork) = next { begin(job, on: fork) }
        if role == .asyncTasks { dispatch(role) }
        if isRetiring { maintain() }
    }

    private func exceedsMemoryLimit(_ id: Int, _ role: PythonRole) -> Bool {
        guard let limit = settings.maxMemoryPerChild else { return false }
        let pid = state.withLock { state -> Int32? in
            guard let position = state[role].position(of: id), !state[role].children[position].isRetiring else {
                return nil
            }
            return state[role].mayRecycle(at: position, ending: 1) ? state[role].children[position].fork.pid : nil
        }
        guard let used = pid.flatMap(ChildProcess.residentKiB), used > limit else { return false }
        logger.warning("child process exiting after exceeding memory limit (\(used)KiB / \(limit)KiB)")
        return true
    }

    /// Kills a child that has sent an invalid frame, probably because a task has written to its socket.
    private func killForInvalidFrame(_ id: Int, _ role: PythonRole) {
        logger.error("a Python child sent an invalid frame and is killed; a task may have used its socket")
        let fork = state.withLock { state in state[role].children.first { $0.id == id }?.fork }
        fork?.kill()
    }
}
