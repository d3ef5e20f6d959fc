/// Runs a task's code somewhere: on the worker's threads, in a child process, or in the Python app.
///
/// Commands and HTTP tasks are bodies of ``ThreadRunner``, which return when their process or request has ended.
protocol TaskRunner: Sendable {
    /// Announces the start with ``RunStart``, and returns only when the task's code has really stopped.
    func execute(_ run: TaskRun) async -> RunReport

    /// Lets a runner that keeps its tasks' states handle an outcome that the task's code could not, such as a kill.
    ///
    /// - Returns: What is left to settle, or nil if the message was requeued meanwhile.
    func record(_ outcome: Outcome, of run: TaskRun) async -> RunReport?
}

extension TaskRunner {
    func record(_ outcome: Outcome, of run: TaskRun) async -> RunReport? { RunReport(outcome) }
}

/// A runner's report of a finished run.
struct RunReport: Sendable {
    /// The details of a run whose runner has stored the state, continued the workflow and written the log itself. The
    /// worker only stores the value of a success, if that is not empty.
    struct Record: Sendable {
        /// The result or the exception, as events show it.
        var text = ""
        var traceback = ""
        /// Set if the message is to be dead-lettered.
        var deadLetter: DeadLetterReason?
    }

    var outcome: Outcome
    /// Nil if the worker must store the state, continue the workflow and write the log.
    var record: Record?

    init(_ outcome: Outcome, record: Record? = nil) {
        self.outcome = outcome
        self.record = record
    }
}

/// The runners of one worker.
struct TaskRunners: Sendable {
    let threads: ThreadRunner
    /// Nil where `pool: processes` runs on threads, as it does in tests.
    let processes: ProcessRunner?
    let python: PythonRunner?

    init(_ services: TaskServices) {
        let start = RunStart(services)
        let embedding = services.resources.embedding
        threads = ThreadRunner(start)
        processes = embedding == nil ? ProcessRunner(start: start, pool: services.pool.processes) : nil
        let executor: (any PythonExecutor)? =
            embedding?.python ?? services.python.map { PythonPoolExecutor($0, services) }
        if let executor, let failures = PythonFailureHandler(services.resources) {
            python = PythonRunner(executor, failures, start)
        } else {
            python = nil
        }
    }

    /// The runner of a task, or nil if that is `threads`. The caller uses `threads` directly, which saves most runs a
    /// dynamic call.
    @inline(__always)
    func other(for known: KnownTask) -> (any TaskRunner)? {
        if known.rules.isPython { return python }
        return known.rules.pool == .processes ? processes : nil
    }
}
