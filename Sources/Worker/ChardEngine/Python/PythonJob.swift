import ChardChildProcesses
import ChardIO
import ChardPython
import Synchronization

/// What a Python child is for. The raw value is `Role` in `python/chard_worker/_protocol/channel.py`.
enum PythonRole: UInt32, CaseIterable {
    /// Runs ordinary tasks.
    case tasks
    /// Runs `async def` tasks on an event loop.
    case asyncTasks
    /// The main process itself, which serves requests: signals, control commands, and the handlers of killed tasks.
    case helper

    /// The roles that run tasks.
    static let taskRoles: [Self] = [.tasks, .asyncTasks]
}

/// A task or a request for the helper, from the time it waits for a child until the child has reported its end.
final class PythonJob: Sendable {
    enum Completion: Sendable {
        case reported(PythonJobResult)
        /// The child exited under the job.
        case lost(String)
        /// No child has had it.
        case withdrawn
        /// A child was ready for it, but its observer has not let it begin.
        case notAcknowledged
    }

    /// Receives the progress of a job. Calls must not block.
    protocol Observer: Sendable {
        /// A child is ready for the job, and gets it when `begin` is called with true.
        func willBegin(_ job: PythonJob, then begin: @escaping @Sendable (Bool) -> Void)
        /// The running job has sent a `call` frame.
        func job(_ job: PythonJob, didCall json: [UInt8], attachments: [[UInt8]])
    }

    struct State {
        var continuation: CheckedContinuation<Completion, Never>?
        /// Set when a child has the job.
        var fork: Fork?
        var handedAt = MonotonicTime(nanoseconds: 0)
        /// The last signal that was meant to end it.
        var signal: Int32?
        /// Whether the child need not be kept for it, because its outcome no longer counts.
        var isAbandoned = false
        /// Whether its soft time limit has been raised.
        var hasExceededSoftLimit = false
        /// Whether its child has sent a call for it since this was last cleared.
        var hasCalled = false
        /// Whether its task has ended, while work that the task has started is still running.
        var hasTaskEnded = false
        var calls: PythonCalls?
    }

    let number: UInt32
    let role: PythonRole
    let frame: [UInt8]
    /// Nil for the helper's requests.
    let run: TaskRun?
    let observer: (any Observer)?
    let pool: PythonPool
    let state = Mutex(State())

    init(
        _ role: PythonRole,
        in pool: PythonPool,
        run: TaskRun? = nil,
        observer: (any Observer)? = nil,
        frame: (_ number: UInt32) -> [UInt8]
    ) {
        self.role = role
        self.pool = pool
        self.run = run
        self.observer = observer
        number = pool.takeJobNumber()
        self.frame = frame(number)
    }

    var fork: Fork? { state.withLock(\.fork) }

    /// Kills its child. What earlier tasks have left running there goes on, as under Celery.
    func killChild() {
        let (fork, start) = state.withLock { ($0.fork, $0.handedAt) }
        fork?.kill(withProgramsYoungerThan: .nanoseconds(MonotonicTime.now.nanoseconds(since: start)))
    }

    /// Keeps what its run has used in that process, for the run's last event and the metrics.
    func record(_ measurement: RunMeasurement, in fork: Fork) {
        run?.state.withLock { ($0.measurement, $0.child) = (measurement, fork.pid) }
        run?.known.task.usage.add(measurement)
    }

    /// Resumes the waiter, once.
    func finish(_ completion: Completion) {
        state.withLock { state in
            defer { state.continuation = nil }
            return state.continuation
        }?.resume(returning: completion)
    }

    /// Passes on why the run was stopped. The task may still handle a soft limit and return a result.
    func interrupt() {
        let isSoft = run?.state.withLock(\.stop) == .softTimeLimit
        if isSoft { state.withLock { $0.hasExceededSoftLimit = true } }
        pool.interrupt(self, isSoft ? .softLimit : .stop)
    }

    /// Time limits still apply to a task that goes on after a revocation's signal.
    func exceedLimit(isHard: Bool) {
        guard state.withLock({ $0.signal != nil && !$0.isAbandoned }) else { return }
        if isHard { return pool.kill(self) }
        if !state.withLock({ exchange(&$0.hasExceededSoftLimit, with: true) }) { pool.send(.softLimit, to: self) }
    }
}

extension PythonJob: RunProcess {
    var processID: Int32? { fork?.pid }

    func kill(_ run: TaskRun) {
        if run.state.withLock(\.stop) == .shutdown {
            pool.abandon(self, signal: SignalName.kill)
        } else {
            // The run's event may be sent before the child has reported or died.
            if role == .tasks, pool.kind.runsOneTaskPerChild, let fork,
                let size = fork.pid.flatMap(ChildProcess.residentKiB), size > 0
            {
                record(RunMeasurement(memory: size * 1024), in: fork)
            }
            pool.kill(self)
        }
    }

    func terminate(_ run: TaskRun, signal: Int32) { pool.terminate(self, signal: signal) }
}
