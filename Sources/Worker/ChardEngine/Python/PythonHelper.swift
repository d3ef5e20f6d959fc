import CeleryProtocol
import ChardIO
import ChardPython
import Logging
import OrderedCollections
import Synchronization

/// Sends requests to the app's main process (`python/chard_worker/_main/helper.py`).
package struct PythonHelper: Sendable {
    /// A request to the main process has failed.
    struct Failure: ErrorWithRemedy, CustomStringConvertible {
        enum Cause {
            /// The app's backend is known to be unavailable, so that waiting will help.
            case outage
            /// The app's backend has raised another error, or the main process has exited.
            case unknown
            case shutdown
            /// The request itself, so that repeating it would not help.
            case request
        }

        let description: String
        let cause: Cause

        var isPermanent: Bool { cause == .request }

        /// redis-py hides the server's message, so the denied key is unknown.
        var remedy: String? {
            guard description.contains("NoPermissionError") else { return nil }
            return "the app's Redis user needs ~celery-* &celery-* after any prefix, see docs/security/permissions.md"
        }
    }

    /// The limits of a reply. Arguments may be as deep as in a body, plus two levels for the envelope of a typed value.
    private static let replyLimits = DecodingLimits(maxBodyBytes: .max, maxDepth: DecodingLimits().maxDepth + 2)

    package let pool: PythonPool
    let logger: Logger
    package let sharesBackend: Bool
    /// The Celery signals for which the app has receivers.
    package let signals: Set<String>

    init(_ pool: PythonPool, _ context: WorkerContext) {
        self.pool = pool
        logger = context.logger
        sharesBackend = context.configuration.python?.sharesBackend ?? false
        signals = pool.app.manifest.signals
    }

    /// Sends a request and waits for its result.
    func request(
        _ name: String,
        _ arguments: CeleryMap = [:],
        about message: PythonMessage? = nil
    ) async throws(Failure) -> PythonJobResult {
        let watchdog = Watchdog()
        let body = message.flatMap { pool.poisonBodies.reason(for: $0) == nil ? $0.body : nil }
        let job = PythonJob(.helper, in: pool, observer: watchdog) { number in
            PythonFrame.order(.request, job: number, body: body ?? []) { json in
                JSONWriter.write([.string(name), .map(arguments), .null], into: &json)
                // The message takes the place of the array's last element.
                guard let message else { return }
                json.removeLast("null]".utf8.count)
                message.writeJSON(into: &json)
                json.append(UInt8(ascii: "]"))
            }
        }

        let completion = await pool.perform(job)
        watchdog.cancel()

        switch completion {
        case .reported(let result) where result.kind == .unstored:
            throw Failure(description: result.text, cause: result.answer == .requeue ? .outage : .unknown)
        case .reported(let result) where result.kind == .undecodable:
            if let message { pool.poisonBodies.add(message, reason: result.text) }
            throw Failure(description: result.text, cause: .unknown)
        case .reported(let result): return result
        case .lost(let status):
            if let message { pool.poisonBodies.noteCrash(during: message, status: status) }
            throw Failure(description: "the app's main process exited with \(status)", cause: .unknown)
        case .withdrawn, .notAcknowledged: throw Failure(description: "the worker is shutting down", cause: .shutdown)
        }
    }

    /// Sends a request whose reply is a value.
    package func value(
        _ name: String,
        _ arguments: CeleryMap = [:],
        about message: PythonMessage? = nil
    ) async throws -> CeleryValue {
        let reply = try await request(name, arguments, about: message)
        guard reply.kind == .succeeded else {
            throw Failure(description: reply.text, cause: reply.kind == .exited ? .shutdown : .request)
        }
        return try JSONParser.parse(reply.result, limits: Self.replyLimits)
    }

    /// Sends a request and only logs a failure.
    package func notify(_ name: String, _ arguments: CeleryMap = [:], about message: PythonMessage? = nil) async {
        do {
            _ = try await request(name, arguments, about: message)
        } catch {
            logger.error("running the app's handlers for \(name): \(error)")
        }
    }

    /// Writes a line to the app's log, and returns whether that succeeded.
    func logError(_ line: String) async -> Bool {
        (try? await request("log_error", ["line": .string(line)]))?.kind == .succeeded
    }

    /// Copies a final state in the app's backend to another task id.
    func copyResult(of task: String, from id: String, to other: String) async throws {
        _ = try await request("copy_result", ["task": .string(task), "source": .string(id), "target": .string(other)])
    }

    /// The final state of a task in the app's backend, or nil if the backend has none.
    func finalState(of id: String, task: String) async throws -> TaskState? {
        let state = try await value("final_state", ["task": .string(task), "task_id": .string(id)])
        return state.stringValue.map(TaskState.init(rawValue:))
    }

    /// Returns the final state that a lost task has stored since `began`, and completes its count in its chord.
    func finishLostTask(_ message: PythonMessage, began: Double) async throws -> TaskState? {
        let state = try await value("finish_lost", ["began": .double(began)], about: message)
        return state.stringValue.map(TaskState.init(rawValue:))
    }

    /// Calls a Python task as the inline errback of a task that is not Python's.
    func callErrback(_ task: String, _ arguments: TaskBody) async throws {
        let (args, kwargs) = try arguments.values()
        _ = try await value("errback", ["task": .string(task), "args": .array(args), "kwargs": .map(kwargs)])
    }

    /// The arguments of a message, for flow control keys and pauses. Python decodes a body that Swift cannot read.
    func flowArguments(_ delivery: Delivery, _ message: TaskMessage, _ task: PythonTask) async throws -> FlowArguments {
        var arguments: FlowArguments
        if !message.isOpaque, let values = try? message.body.values() {
            arguments = FlowArguments(args: values.args, kwargs: values.kwargs, parameters: task.parameters)
            arguments.isAlone = !message.body.continuesWorkflow
        } else {
            let subject = PythonMessage(delivery, message)
            if let reason = pool.poisonBodies.reason(for: subject) {
                throw Failure(description: reason, cause: .request)
            }
            let reply = try await value("arguments", about: subject)
            let args = reply["args"]?.arrayValue ?? []
            let kwargs = reply["kwargs"]?.mapValue ?? [:]
            arguments = FlowArguments(args: args, kwargs: kwargs, parameters: task.parameters)
            arguments.isAlone = reply["alone"]?.boolValue ?? false
        }
        return arguments.adding(defaults: task.defaults)
    }

    /// Reports a request that takes too long. The main process serves one request at a time, so a handler that hangs
    /// blocks all others.
    private final class Watchdog: PythonJob.Observer {
        private let timer = Mutex<Task<Void, Never>?>(nil)

        func willBegin(_ job: PythonJob, then begin: @escaping @Sendable (Bool) -> Void) {
            defer { begin(true) }
            timer.withLock {
                $0 = Task { [since = MonotonicTime.now] in await Self.watch(job, since: since) }
            }
        }

        private static func watch(_ job: PythonJob, since: MonotonicTime) async {
            guard (try? await Task.sleep(for: PythonPool.handlerLimit)) != nil else { return }
            job.pool.reportBlocked(since: since)

            // The end of the request cancels this task.
            while (try? await Task.sleep(for: .seconds(3600))) != nil {}
            job.pool.clearBlocked(since: since)
        }

        func job(_ job: PythonJob, didCall json: [UInt8], attachments: [[UInt8]]) {}

        func cancel() { timer.withLock { $0?.cancel() } }
    }
}
