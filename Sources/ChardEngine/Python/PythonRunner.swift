import CeleryProtocol
import ChardChildProcesses
import Logging
import OrderedCollections
import Synchronization

/// Runs the tasks of the Python app, as `Execution` runs Swift's.
final class PythonRunner: WorkerPart, PythonJob.Observer {
    let site: WorkerSite
    private let helper: PythonHelper
    private let pool: WorkerPool
    private let outbox: Outbox
    private let events: EventSink
    private let services: TaskServices
    private let runs: Runs
    private let reportsReceived: Bool

    init(
        _ site: WorkerSite,
        _ helper: PythonHelper,
        _ pool: WorkerPool,
        runs: Runs,
        outbox: Outbox,
        events: EventSink,
        services: TaskServices
    ) {
        self.site = site
        self.helper = helper
        self.pool = pool
        self.runs = runs
        self.outbox = outbox
        self.events = events
        self.services = services
        reportsReceived = helper.signals.contains("task_received")
    }

    /// Waits for a child and runs the task in it. Time limits count from when the child gets the task.
    func execute(_ run: TaskRun) async -> Outcome {
        run.pause()
        let message = PythonMessage(run.delivery, run.message)
        let role: PythonRole = run.known.task.python?.asyncConcurrency == nil ? .tasks : .asyncTasks
        let job = PythonJob(role, in: helper.pool, run: run, observer: self) { number in
            PythonFrame.order(.run, job: number, flags: flags(of: run).rawValue, body: message.body) {
                message.writeJSON(into: &$0)
            }
        }
        run.attach(job)
        defer { run.attach(nil) }
        if reportsReceived { await helper.notify("received", about: message) }
        guard run.state.withLock({ $0.stop == nil }) else { return .python(PythonEnd(.notStarted, answer: .requeue)) }
        let ending = await withTaskCancellationHandler {
            await helper.pool.perform(job)
        } onCancel: {
            interrupt(job, run)
        }
        let calls = job.state.withLock { $0.calls.take() }
        calls?.end()
        let outcome = outcome(of: ending, job, run)
        guard let takeover = calls?.takeover, case .failed = outcome else { return outcome }
        return .rejected(TaskRejected(takeover.description, requeue: true))
    }

    private func flags(of run: TaskRun) -> PythonFrame.Flags {
        var flags: PythonFrame.Flags = []
        // Duplicates get their copy of the result from the app's backend.
        if helper.sharesBackend, run.holds?.isShared != true { flags.insert(.mayHandOver) }
        if run.known.rules.delivery == .atLeastOnce { flags.insert(.isAcknowledgedLate) }
        if events.isEnabled, run.known.rules.sendsEvents { flags.insert(.hasEvents) }
        if run.known.rules.ignoreResult, run.ignoresResult { flags.insert(.ignoresResult) }
        return flags
    }

    func willBegin(_ job: PythonJob) {
        guard let run = job.run else { return }
        let lane = run.delivery.lane
        run.begin()
        events.started(run, traceID: runs.isTraced ? run.span?.traceID : nil)
        // An async task has a limit of its own. Partitions and leases depend on the slot, so they keep it.
        if job.role == .asyncTasks, !lane.isPartition, run.delivery.hold == nil {
            let lends = run.state.withLock { state in
                state.hasLentSlot = !state.isSettled
                return state.hasLentSlot
            }
            if lends { pool.lendSlot(of: lane) }
        } else if job.role == .tasks {
            pool.countPythonTask(1)
        }
        if run.known.rules.delivery == .atMostOnce { outbox.answer(run.delivery, .acknowledge) }
    }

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

    func job(_ job: PythonJob, didCall json: [UInt8]) {
        guard let run = job.run, let call = try? JSONParser.parse(json) else { return }
        let calls = job.state.withLock { state in
            let calls = state.calls ?? PythonCalls(TaskContext(run: run, services: services))
            state.calls = calls
            return calls
        }
        calls.handle(call) { [helper] reply in helper.pool.reply(reply, to: job) }
    }

    private func outcome(of ending: PythonJob.Ending, _ job: PythonJob, _ run: TaskRun) -> Outcome {
        let status: String
        switch ending {
        case .withdrawn: return .python(PythonEnd(.notStarted, answer: .requeue))
        case .reported(let end):
            if job.role == .tasks { pool.countPythonTask(-1) }
            guard end.kind == .exited else { return .python(end) }
            status = end.text
        case .lost(let text):
            if job.role == .tasks { pool.countPythonTask(-1) }
            status = text
        }
        if run.state.withLock({ $0.stop == .shutdown }) { return .interrupted }
        return .failed(.workerLost("Worker exited prematurely: \(status) Job: \(job.number)."), traceback: "")
    }
}

extension PythonPool {
    fileprivate func reply(_ value: CeleryValue, to job: PythonJob) {
        let fork = state.withLock { state in state[job.role].position(of: job).map { state[job.role].children[$0].fork }
        }
        fork?.send(PythonFrame.order(.reply, job: job.number) { JSONWriter.write(value, into: &$0) })
    }
}
