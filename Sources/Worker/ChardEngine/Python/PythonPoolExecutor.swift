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
        let awaitsStartReport: Bool

        func willBegin(_ job: PythonJob, then begin: @escaping @Sendable (Bool) -> Void) {
            guard let taskRun = job.run else { return begin(true) }
            executor.recordBeginning(of: job, running: taskRun)
            guard awaitsStartReport else { return start.announce(taskRun, then: begin) }
            start.announce(taskRun) { mayBegin in
                taskRun.pause()
                begin(mayBegin)
            }
        }

        func job(_ job: PythonJob, didCall json: [UInt8], attachments: [[UInt8]]) {
            executor.serveCall(json, attachments: attachments, of: job)
        }
    }

    private let helper: PythonHelper
    private let workerPool: WorkerPool
    private let services: TaskServices
    private let publisher: PythonPublisher
    /// Whether the app has receivers for `task_received`.
    private let reportsReceived: Bool
    /// Nil unless the app uses the gevent pool.
    private let gevent: GeventGuard?

    init(_ helper: PythonHelper, _ services: TaskServices) {
        self.helper = helper
        self.services = services
        workerPool = services.pool
        publisher = PythonPublisher(services.resources)
        reportsReceived = helper.signals.contains("task_received")
        gevent = GeventGuard(helper)
    }

    private var pythonPool: PythonPool { helper.pool }

    func run(_ taskRun: TaskRun, flags: PythonFrame.Flags, start: RunStart) async -> PythonTaskExit {
        let message = PythonMessage(taskRun.delivery, taskRun.message)
        let job = makeJob(for: taskRun, message: message, flags: flags, start: start)
        taskRun.attach(job)
        defer { taskRun.attach(nil) }

        // A message can arrive before the consumers are cancelled. It is requeued, and Celery would not have seen it.
        if reportsReceived, !pythonPool.isStopping { await helper.notify("received", about: message) }
        await gevent?.waitUntilResponsive()
        guard taskRun.stopReason == nil else { return .notStarted }

        let completion = await withTaskCancellationHandler {
            await pythonPool.perform(job)
        } onCancel: {
            interrupt(job, running: taskRun)
        }
        gevent?.record(completion)

        let calls = job.endCalls()
        recordEnd(of: job, after: completion)
        if let sends = calls?.sends, case .reported = completion {
            if !sends.isDone { await waitForConfirms(of: sends, after: taskRun) }
            if let reason = sends.unsentContinuation { return .unsent(reason) }
        }
        return taskExit(of: job, after: completion, calls: calls)
    }

    @inline(__always)
    private func makeJob(
        for taskRun: TaskRun,
        message: PythonMessage,
        flags: PythonFrame.Flags,
        start: RunStart
    ) -> PythonJob {
        let role: PythonRole = taskRun.known.task.python?.asyncConcurrency == nil ? .tasks : .asyncTasks
        let awaitsStartReport = gevent?.needsStartReport(for: taskRun) ?? false
        var flags = awaitsStartReport ? flags.union(.reportsStart) : flags
        if workerPool.alarm.isActive { flags.insert(.brokerIsBlocked) }
        let progress = Progress(executor: self, start: start, awaitsStartReport: awaitsStartReport)
        return PythonJob(role, in: pythonPool, run: taskRun, observer: progress) { [flags] number in
            PythonFrame.order(.run, job: number, flags: flags.rawValue, body: message.body) {
                message.writeJSON(into: &$0)
            }
        }
    }

    /// Describes how a job's task has stopped.
    @inline(__always)
    private func taskExit(
        of job: PythonJob,
        after completion: PythonJob.Completion,
        calls: PythonCalls?
    ) -> PythonTaskExit {
        switch completion {
        case .withdrawn, .notAcknowledged: .notStarted
        case .reported(let result) where result.kind != .exited: .reported(result)
        case .reported(let result): prematureExit(of: job, status: result.text, memoryNote: "", calls: calls)
        case .lost(let status):
            prematureExit(of: job, status: status, memoryNote: job.fork?.death.sentence ?? "", calls: calls)
        }
    }

    /// Describes a task that has called `exit`, or whose process has died.
    private func prematureExit(
        of job: PythonJob,
        status: String,
        memoryNote: String,
        calls: PythonCalls?
    ) -> PythonTaskExit {
        if let takeover = calls?.takeover { return .takenOver(takeover.description) }
        let text = "Worker exited prematurely: \(status) Job: \(job.number).\(memoryNote)"
        if let fork = job.fork, pythonPool.wouldHaveEndedCelery(fork.death) { return .outOfMemory(text) }
        return .lost(text)
    }

    // MARK: The worker's slots

    /// Counts an ordinary task as running, or frees the worker's slot of an async task.
    private func recordBeginning(of job: PythonJob, running taskRun: TaskRun) {
        if job.role == .tasks { return workerPool.pythonTaskBegan() }
        // An async task has a limit of its own. Partitions and leases depend on the slot, so they keep it.
        guard !taskRun.delivery.lane.isPartition, taskRun.delivery.hold == nil else { return }
        services.runs.lendSlotUnlessSettled(of: taskRun)
    }

    /// Delays the settlement of a task that was sending when an alarm began. Other tasks use its slot, and its place in
    /// the prefetch, meanwhile.
    @inline(never)
    private func waitForConfirms(of sends: PythonSends, after taskRun: TaskRun) async {
        // The child runs other tasks now, so nothing that stops this task may reach it.
        taskRun.attach(nil)
        let elapsed = taskRun.elapsed(at: .now)
        taskRun.pause()
        defer { taskRun.resume(elapsed: elapsed) }

        let lane = taskRun.delivery.lane
        let freesSlot = taskRun.delivery.mayLendSlot
        let heldCount = freesSlot && taskRun.known.rules.delivery == .atLeastOnce ? 1 : 0
        if freesSlot, !taskRun.state.withLock(\.hasLentSlot) { services.runs.lendSlotUnlessSettled(of: taskRun) }
        workerPool.changeUnmovedCount(by: heldCount, in: lane)
        await workerPool.runners.uncancelled { await sends.waitUntilDone() }
        workerPool.changeUnmovedCount(by: -heldCount, in: lane)
    }

    /// Undoes the count of `recordBeginning`. A lent slot is taken back when the run is settled.
    @inline(__always)
    private func recordEnd(of job: PythonJob, after completion: PythonJob.Completion) {
        // A job that was withdrawn has never begun.
        if case .withdrawn = completion { return }
        if job.role == .tasks { workerPool.pythonTaskEnded() }
    }

    // MARK: While the task runs

    /// Interrupts a job. At a soft time limit, a task's custom `Request` class is notified too.
    private func interrupt(_ job: PythonJob, running taskRun: TaskRun) {
        job.interrupt()
        guard let task = taskRun.known.task.python, task.hasOwnRequest else { return }
        guard taskRun.stopReason == .softTimeLimit else { return }

        let seconds = taskRun.softTimeLimit?.secondsValue ?? 0
        Task { [helper] in
            let message = PythonMessage(taskRun.delivery, taskRun.message)
            await helper.notify("soft_limit", ["limit": .double(seconds)], about: message)
        }
    }

    private func serveCall(_ json: [UInt8], attachments: [[UInt8]], of job: PythonJob) {
        guard let taskRun = job.run, let call = try? JSONParser.parse(json) else { return }
        let calls = job.beginCalls { PythonCalls(TaskContext(run: taskRun, services: services), publisher) }
        calls.handle(call, attachments: attachments) { reply in job.reply(reply) }
    }
}
