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
        var heartbeatMilliseconds: UInt32?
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

        /// The children that run tasks.
        var taskChildren: [PythonChildGroup.Child] { self[.tasks].children + self[.asyncTasks].children }
        /// Whether every role has a child, or needs none.
        var isServing: Bool { groups.allSatisfy(\.isServing) }

        /// Marks all children of these roles as retiring.
        mutating func retire(_ roles: [PythonRole]) {
            for role in roles { self[role].retireAll() }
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
    let poisonBodies = PoisonBodies()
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

    /// The child that has the job, or nil if the job is waiting or has ended.
    func fork(running job: PythonJob) -> Fork? {
        state.withLock { state in
            guard let position = state[job.role].position(of: job) else { return nil }
            return state[job.role].children[position].fork
        }
    }

    /// Starts a job on the child that was reserved for it, if its observer agrees.
    func begin(_ job: PythonJob, on fork: Fork) {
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
        if job.run?.stopReason != nil { job.interrupt() }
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
}
