import CeleryProtocol
import ChardChildProcesses
import ChardIO
import ChardPython
import Synchronization

/// Hands a task to a child of the ``PythonPool``, and serves its calls while it runs.
final class PythonPoolExecutor: PythonExecutor {
    /// Passes a job's start and its calls to the executor.
    private struct Progress: PythonJob.Observer {
        let executor: PythonPoolExecutor
        let start: RunStart
        /// Whether the time limits begin only when the child reports that the task has started.
        let awaitsReport: Bool

        func willBegin(_ job: PythonJob, then begin: @escaping @Sendable (Bool) -> Void) {
            guard let run = job.run else { return begin(true) }
            executor.began(job, run)
            guard awaitsReport else { return start.announce(run, then: begin) }
            start.announce(run) { mayBegin in
                run.pause()
                begin(mayBegin)
            }
        }

        func job(_ job: PythonJob, didCall json: [UInt8], attachments: [[UInt8]]) {
            executor.job(job, didCall: json, attachments)
        }
    }

    /// A gevent process that has responded within this many nanoseconds is assumed not to be blocked.
    private static let responseValidity: Int64 = 50_000_000

    private let helper: PythonHelper
    private let pool: WorkerPool
    private let services: TaskServices
    private let publisher: PythonPublisher
    /// Whether the app has receivers for `task_received`.
    private let reportsReceived: Bool
    /// When the gevent process last responded, in nanoseconds of the monotonic clock.
    private let lastResponse = Atomic<Int64>(0)

    init(_ helper: PythonHelper, _ services: TaskServices) {
        self.helper = helper
        self.services = services
        pool = services.pool
        publisher = PythonPublisher(services.resources)
        reportsReceived = helper.signals.contains("task_received")
    }

    func run(_ run: TaskRun, flags: PythonFrame.Flags, start: RunStart) async -> PythonTaskExit {
        let message = PythonMessage(run.delivery, run.message)
        let role: PythonRole = run.known.task.python?.asyncConcurrency == nil ? .tasks : .asyncTasks
        // Under gevent, no task starts while another does not yield.
        let mayBeBlocked = helper.pool.kind == .gevent
        let awaitsReport = mayBeBlocked && (run.hardTimeLimit ?? run.softTimeLimit) != nil
        let flags = awaitsReport ? flags.union(.reportsStart) : flags
        let progress = Progress(executor: self, start: start, awaitsReport: awaitsReport)
        let job = PythonJob(role, in: helper.pool, run: run, observer: progress) { number in
            PythonFrame.order(.run, job: number, flags: flags.rawValue, body: message.body) {
                message.writeJSON(into: &$0)
            }
        }

        run.attach(job)
        defer { run.attach(nil) }
        // A message can arrive before the consumers are cancelled. It is requeued, and Celery would not have seen it.
        if reportsReceived, !helper.pool.isStopping { await helper.notify("received", about: message) }
        if mayBeBlocked { await waitUntilResponsive() }
        guard run.state.withLock({ $0.stop == nil }) else { return .notStarted }

        let completion = await withTaskCancellationHandler {
            await helper.pool.perform(job)
        } onCancel: {
            interrupt(job, run)
        }
        if mayBeBlocked, case .reported = completion { noteResponse() }

        let calls = job.state.withLock { $0.calls.take() }
        calls?.end()
        if case .withdrawn = completion { return .notStarted }
        if role == .tasks { pool.countPythonTask(-1) }
        return taskExit(of: job, after: completion, calls: calls)
    }

    /// Describes how a job's task has stopped.
    @inline(__always)
    private func taskExit(
        of job: PythonJob,
        after completion: PythonJob.Completion,
        calls: PythonCalls?
    ) -> PythonTaskExit {
        let status: String
        var memory = ""
        switch completion {
        case .withdrawn, .notAcknowledged: return .notStarted
        case .reported(let end) where end.kind != .exited: return .reported(end)
        case .reported(let end): status = end.text
        case .lost(let text):
            status = text
            memory = job.fork?.death.sentence ?? ""
        }

        if let takeover = calls?.takeover { return .takenOver(takeover.description) }
        let text = "Worker exited prematurely: \(status) Job: \(job.number).\(memory)"
        if let fork = job.fork, helper.pool.wouldHaveEndedCelery(fork.death) { return .outOfMemory(text) }
        return .lost(text)
    }

    /// Waits until the gevent process responds. A blocked process must not get a task, because the task would be
    /// acknowledged and might never start.
    private func waitUntilResponsive() async {
        let sinceResponse = MonotonicTime.now.nanoseconds - lastResponse.load(ordering: .relaxed)
        guard sinceResponse > Self.responseValidity else { return }
        _ = try? await helper.request("ping")
        noteResponse()
    }

    private func noteResponse() { lastResponse.store(MonotonicTime.now.nanoseconds, ordering: .relaxed) }

    /// Counts an ordinary task as running, or frees the worker's slot of an async task.
    private func began(_ job: PythonJob, _ run: TaskRun) {
        let lane = run.delivery.lane
        if job.role == .tasks { return pool.countPythonTask(1) }
        // An async task has a limit of its own. Partitions and leases depend on the slot, so they keep it.
        guard !lane.isPartition, run.delivery.hold == nil else { return }
        let lendsSlot = run.state.withLock { state in
            if !state.isSettled { state.hasLentSlot = true }
            return !state.isSettled
        }
        if lendsSlot { pool.lendSlot(of: lane) }
    }

    /// Interrupts a job. At a soft time limit, a task's custom `Request` class is notified too.
    private func interrupt(_ job: PythonJob, _ run: TaskRun) {
        job.interrupt()
        guard run.known.task.python?.hasOwnRequest == true, run.state.withLock(\.stop) == .softTimeLimit else { return }
        let limit = run.softTimeLimit?.secondsValue ?? 0
        Task { [helper] in
            await helper.notify(
                "soft_limit",
                ["limit": .double(limit)],
                about: PythonMessage(run.delivery, run.message)
            )
        }
    }

    private func job(_ job: PythonJob, didCall json: [UInt8], _ attachments: [[UInt8]]) {
        guard let run = job.run, let call = try? JSONParser.parse(json) else { return }
        let calls = job.state.withLock { state in
            let calls = state.calls ?? PythonCalls(TaskContext(run: run, services: services), publisher)
            state.calls = calls
            return calls
        }
        calls.handle(call, attachments) { [helper] reply in helper.pool.reply(reply, to: job) }
    }
}

extension PythonPool {
    fileprivate func reply(_ value: CeleryValue, to job: PythonJob) {
        let fork = state.withLock { state -> Fork? in
            guard let position = state[job.role].position(of: job) else { return nil }
            return state[job.role].children[position].fork
        }
        fork?.send(PythonFrame.order(.reply, job: job.number) { JSONWriter.write(value, into: &$0) })
    }
}
