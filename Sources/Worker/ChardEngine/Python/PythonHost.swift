import CeleryProtocol
import ChardPython

/// The requests that the engine sends to a Python app's main process. ``PythonHelper`` implements and documents them,
/// and the simulation has a second implementation.
protocol PythonHost: Sendable {
    /// Whether Chard and the app store results in the same place and format.
    var sharesBackend: Bool { get }
    /// The Celery signals for which the app has receivers.
    var signals: Set<String> { get }

    func request(
        _ name: String,
        _ arguments: CeleryMap,
        about message: PythonMessage?
    ) async throws(PythonHelper.Failure) -> PythonJobResult
    func logError(_ line: String) async -> Bool
    func copyResult(of task: String, from id: String, to other: String) async throws
    func finalState(of id: String, task: String) async throws -> TaskState?
    func finishLostTask(_ message: PythonMessage, began: Double) async throws -> TaskState?
    func flowArguments(_ delivery: Delivery, _ message: TaskMessage, _ task: PythonTask) async throws -> FlowArguments
}

extension PythonHelper: PythonHost {}

/// The processes, threads or event loops in which a Python app's tasks run.
protocol PythonExecutor: Sendable {
    /// Runs a task, and returns when its code has stopped. Cancellation interrupts the task.
    ///
    /// - Parameter start: Announces the run when a child is ready for it.
    func run(_ run: TaskRun, flags: PythonFrame.Flags, start: RunStart) async -> PythonTaskExit
}

/// How a task's code has stopped in Python.
enum PythonTaskExit: Sendable {
    case reported(PythonJobResult)
    /// The task's process has exited. The string is the message of Celery's `WorkerLostError`.
    case lost(String)
    /// Like `lost`, but for a lack of memory that would have ended Celery's whole worker.
    case outOfMemory(String)
    /// Another worker has taken over the task's session.
    case takenOver(String)
    /// The task has ended during an alarm, and the broker has then rejected its retry or next step.
    case unsent(String)
    case notStarted
}
