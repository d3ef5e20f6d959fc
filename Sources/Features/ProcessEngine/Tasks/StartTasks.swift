import CeleryProtocol
import CeleryWorker
import ChardDurableProcesses
import ChardStores
import Logging
import OrderedCollections

/// Starts a process. The task ID is the process ID, and the task's result is the process's output.
struct ProcessBegin: CeleryTask {
    static let name = "chard.process.start"
    static let options = TaskOptions(queue: ProcessMessage.queue)

    var process: String
    var input: CeleryValue?
    var version: String?
    var project: String?
    /// The key of the parent process and the number of its call.
    var parent: CeleryValue?

    func run(_ engine: ProcessEngine, _ context: TaskContext) async throws {
        try await engine.start(for: context) {
            var start = try ProcessStart(process, version: version, input: input, project: project)
            start.parent = parentProcess(in: context)
            return start
        }
    }

    /// The process that has sent this task, or nil if the task does not start a subprocess.
    private func parentProcess(in context: TaskContext) -> ProcessState.Parent? {
        guard case .array(let pair)? = parent, pair.count == 2 else { return nil }
        guard let key = pair[0].stringValue, let call = pair[1].intValue else { return nil }
        let depth = context.message.customHeaders?[ProcessMessage.depthHeader]?.intValue ?? 1
        return ProcessState.Parent(process: key, call: call, depth: depth)
    }
}

/// `ProcessBegin` with the input first, where a chain or chord puts the previous result.
struct ProcessBeginWithInput: CeleryTask {
    static let name = "chard.process.run"
    static let options = TaskOptions(queue: ProcessMessage.queue)

    var input: CeleryValue?
    var process: String
    var version: String?
    var project: String?

    func run(_ engine: ProcessEngine, _ context: TaskContext) async throws {
        try await engine.start(for: context) {
            guard let input, !input.isNull, input.mapValue == nil else {
                return try ProcessStart(process, version: version, input: input, project: project)
            }
            // A value that is not a map is the process's only input.
            var start = try ProcessStart(process, version: version, input: nil, project: project)
            start.soleInput = input
            return start
        }
    }
}

/// Continues a canvas with the output or the error of a process. It has the ID and the canvas of the task that started
/// the process.
struct ProcessEnd: CeleryTask {
    typealias Output = CeleryValue

    static let name = "chard.process.end"
    static let options = TaskOptions(queue: ProcessMessage.queue)

    var output: CeleryValue?
    var error: CeleryValue?

    func run() throws -> CeleryValue {
        if let exception = error.flatMap(ExceptionRecord.init) { throw exception }
        return output ?? .null
    }
}

extension ProcessStart {
    /// Creates a start from the arguments of a task.
    init(_ name: String, version: String?, input: CeleryValue?, project: String?) throws {
        let input = input ?? .null
        guard let map = input.isNull ? [:] : input.mapValue else {
            throw ExceptionRecord.typeError("the input of a process must be a dict, not \(input.pythonTypeName)")
        }
        self.init(name, version: try Self.range(version), input: map, project: project)
    }
}

extension ProcessEngine {
    /// How long the wait location of a start task says that it has become a process.
    private static let waitLocationLifetime = Duration.seconds(90 * 86_400)

    /// Starts the process that a task asks for. The task stores nothing, because its result is the end of the process.
    fileprivate func start(for context: TaskContext, _ request: () throws -> ProcessStart) async throws {
        let message = context.message
        let storesResult = message.ignoreResult != true
        var caller: ProcessCaller?
        do {
            try ProcessID.check(context.id)
            let isRPC = storesResult && celery.configuration.resultBackend.isRPC
            caller = try ProcessCaller(message, needsReply: isRPC)
            var start = try request()
            if start.parent == nil {
                start.caller = caller
                start.replies = storesResult && caller == nil
            }
            try await submit(ProcessRequest(context.id, .start(start), waitsForDatabase: true))
            await celery.note(message, in: .process, for: Self.waitLocationLifetime)
        } catch {
            guard let exception = ExceptionRecord(rejection: error) else { throw error }
            try await rejectStart(for: context, with: exception, isConflict: error is ProcessConflict, caller: caller)
        }
        throw TaskIgnored()
    }

    /// Fails a start task by throwing the exception, unless a process with its ID exists.
    ///
    /// A failure stored under that ID would replace the result of the first start. So it is only logged, and passed on
    /// to the task's canvas.
    private func rejectStart(
        for context: TaskContext,
        with exception: ExceptionRecord,
        isConflict: Bool,
        caller: ProcessCaller?
    ) async throws {
        if !isConflict {
            guard (try? await summary(of: context.id)) != nil else { throw exception }
        }

        context.logger.error("rejected a start: \(exception.pythonString)")
        guard let signature = caller?.continuation(.failure(exception), storesResult: false) else { return }
        if let failure = await celery.deliver([signature]).values.first, !failure.isFinal {
            throw TaskRejected("its canvas could not be notified: \(failure)", requeue: true)
        }
    }
}
