import CeleryProtocol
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
    /// How a job has ended.
    enum Completion: Sendable {
        case reported(PythonJobResult)
        /// The child exited while it had the job. The string describes its exit status.
        case lost(String)
        /// The job was withdrawn before a child received it.
        case withdrawn
        /// A child was ready for the job, but the observer did not let it begin.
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
        /// The child that has received the job. Nil while the job waits.
        var fork: Fork?
        var handedAt = MonotonicTime(nanoseconds: 0)
        /// The last signal that was sent to end the job.
        var signal: Int32?
        /// Whether the job's outcome no longer counts, so that its child need not be kept for it.
        var isAbandoned = false
        /// Whether the job's soft time limit has been raised.
        var hasExceededSoftLimit = false
        /// Whether the child has sent a call for the job since the last interruption, which shows that it responds.
        var hasCalled = false
        /// Whether the task has ended, while work that it has started is still running.
        var hasTaskEnded = false
        /// Serves the task's calls. Nil until the first call.
        var calls: PythonCalls?
    }

    let number: UInt32
    let role: PythonRole
    /// The encoded order that starts the job in a child.
    let frame: [UInt8]
    /// The task's run. Nil for requests to the helper.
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

    /// Kills the job's child and the programs that the job has started. Programs that earlier tasks have left running
    /// continue, as under Celery.
    func killChild() {
        let (fork, start) = state.withLock { ($0.fork, $0.handedAt) }
        fork?.kill(withProgramsYoungerThan: .nanoseconds(MonotonicTime.now.nanoseconds(since: start)))
    }

    /// Records the resources that the run has used in its child, for the run's last event and the metrics.
    func record(_ measurement: RunMeasurement, in fork: Fork) {
        run?.state.withLock { state in
            state.measurement = measurement
            state.child = fork.pid
        }
        run?.known.task.usage.add(measurement)
    }

    /// Resumes the caller of ``PythonPool/perform(_:)``. Later calls have no effect.
    func finish(_ completion: Completion) {
        let continuation = state.withLock { state in
            defer { state.continuation = nil }
            return state.continuation
        }
        continuation?.resume(returning: completion)
    }

    /// Interrupts the job because its run was stopped. The task may still handle a soft limit and return a result.
    func interrupt() {
        let isSoft = run?.stopReason == .softTimeLimit
        if isSoft { state.withLock { $0.hasExceededSoftLimit = true } }
        pool.interrupt(self, isSoft ? .softLimit : .stop)
    }

    /// Applies a time limit to a task that has continued after the signal of a revocation.
    func exceedLimit(isHard: Bool) {
        guard state.withLock({ $0.signal != nil && !$0.isAbandoned }) else { return }
        if isHard { return pool.kill(self) }

        let hadExceeded = state.withLock { exchange(&$0.hasExceededSoftLimit, with: true) }
        if !hadExceeded { pool.send(.softLimit, to: self) }
    }

    // MARK: Calls

    /// Returns the server of the task's calls. `make` creates it for the first call.
    func beginCalls(_ make: () -> PythonCalls) -> PythonCalls {
        state.withLock { state in
            let calls = state.calls ?? make()
            state.calls = calls
            return calls
        }
    }

    /// Cancels the task's pending calls, and returns their server. Nil if the task has made no call.
    @inline(__always)
    func endCalls() -> PythonCalls? {
        let calls = state.withLock { $0.calls.take() }
        calls?.end()
        return calls
    }

    /// Sends the reply to a call, unless the job has ended.
    func reply(_ value: CeleryValue) {
        guard let fork = pool.fork(running: self) else { return }
        fork.send(PythonFrame.order(.reply, job: number) { JSONWriter.write(value, into: &$0) })
    }
}

extension PythonJob: RunProcess {
    var processID: Int32? { fork?.pid }

    func kill(_ run: TaskRun) {
        if run.stopReason == .shutdown {
            pool.abandon(self, signal: SignalName.kill)
        } else {
            // The run's event may be sent before the child has reported or died.
            recordCurrentMemory()
            pool.kill(self)
        }
    }

    /// Records the size of the job's child, if that child runs no other task.
    private func recordCurrentMemory() {
        guard role == .tasks, pool.kind.runsOneTaskPerChild, let fork else { return }
        guard let kibibytes = fork.pid.flatMap(ChildProcess.residentKiB), kibibytes > 0 else { return }
        record(RunMeasurement(memory: kibibytes * 1024), in: fork)
    }

    func terminate(_ run: TaskRun, signal: Int32) { pool.terminate(self, signal: signal) }
}
