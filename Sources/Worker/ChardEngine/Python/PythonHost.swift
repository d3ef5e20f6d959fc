import CeleryProtocol
import ChardPython

/// What the engine asks of a Python app's main process. The simulation has a second implementation.
protocol PythonHost: Sendable {
    /// Whether Chard and the app store results in the same place and format.
    var sharesBackend: Bool { get }
    /// The signals that have receivers.
    var signals: Set<String> { get }

    func request(
        _ name: String,
        _ arguments: CeleryMap,
        about message: PythonMessage?
    ) async throws(PythonHelper.Failure) -> PythonJobResult
    func logError(_ line: String) async -> Bool
    func copyResult(of task: String, from id: String, to other: String) async throws
    func finalState(of id: String, task: String) async throws -> TaskState?
    func flowArguments(_ delivery: Delivery, _ message: TaskMessage, _ task: PythonTask) async throws -> FlowArguments
}

extension PythonHelper: PythonHost {}

/// The processes, threads or event loops in which a Python app's tasks run.
protocol PythonExecutor: Sendable {
    /// Returns when the task's code has stopped. Cancellation interrupts it.
    ///
    /// - Parameter start: Announces the run when a child is ready for it.
    func run(_ run: TaskRun, flags: PythonFrame.Flags, start: RunStart) async -> PythonTaskExit
}

/// How a task's code has stopped in Python.
enum PythonTaskExit: Sendable {
    case reported(PythonJobResult)
    /// Its process has exited. The text is that of Celery's `WorkerLostError`.
    case lost(String)
    /// Like `lost`, but for a lack of memory that would have ended Celery's whole worker.
    case outOfMemory(String)
    /// Another worker has taken over its session.
    case takenOver(String)
    case notStarted
}
