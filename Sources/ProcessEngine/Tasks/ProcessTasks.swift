import CeleryProtocol
import CeleryWorker
import ChardDurableProcesses
import ChardPostgres
import OrderedCollections

/// What processes are told, as tasks that any client can send: `chard.process.start`, `chard.process.signal`, and the reports
/// of the tasks that are their steps.
extension ProcessEngine {
    /// A worker with these tasks drives processes.
    package func register(in celery: Celery) {
        celery.register(ProcessBegin.self) { try await $0.run(self, $1) }
        celery.register(ProcessDone.self) { task, _ in
            try await self.report(task.process, .succeeded(call: task.call, task.result ?? .null))
        }
        // A step that ran in this very worker; what can't be stored at once comes as a message.
        celery.take(ProcessDone.name) { args in
            guard args.count == 3, let process = args[1].stringValue, let call = args[2].intValue else {
                throw ProcessRefusal("\(args)")
            }
            do {
                try await self.submit(process, .command(.succeeded(call: call, args[0])), isPatient: false)
            } catch is ProcessMissing {}
        }
        celery.register(ProcessFailed.self) { task, _ in
            try await self.report(task.process, .failed(call: task.call, self.failure(of: task.task)))
        }
        celery.register(ProcessBroken.self) { task, _ in
            try await self.report(task.process, .failed(call: task.call, task.error))
        }
        celery.register(ProcessCancel.self) { task, context in
            try await self.tell(task.process, .cancel(by: nil, reason: task.reason), context)
        }
        celery.register(ProcessUndo.self) { task, context in
            try await self.tell(task.process, .undo(call: task.call), context)
        }
        celery.register(ProcessSignal.self) { task, _ in
            try await self.submit(task.process, .command(.signal(task.name, task.value ?? .null)), isPatient: true)
        }
    }

    /// A report to a process that is not there any more interests nobody.
    private func report(_ process: String, _ command: ProcessCommand) async throws {
        do {
            try await submit(process, .command(command), isPatient: true)
        } catch is ProcessMissing {
        } catch let error as PostgresError {
            // Otherwise the process would wait for ever.
            guard case .succeeded(let call, _) = command else { throw error }
            try await submit(
                process,
                .command(.failed(call: call, "its result can't be kept: \(error)")),
                isPatient: true
            )
        }
    }

    /// What a process tells another that it has started may come before that has begun.
    private func tell(_ process: String, _ command: ProcessCommand, _ context: TaskContext) async throws {
        do { try await submit(process, .command(command), isPatient: true) } catch let error as ProcessMissing {
            throw context.retry(cause: error)
        }
    }

    /// What the result backend says of a failed task. The process does not wait for long for a backend that is away.
    func failure(of task: String) async -> String {
        guard celery.configuration.resultBackend.url != nil else {
            return "it failed; no result backend keeps the reason"
        }
        for pause in [0.2, 1, 2, 4, 8, 0] {
            do {
                guard let meta = try await celery.result(task).meta() else {
                    return "it failed; nothing is stored about it"
                }
                guard let exception = meta.exception else { return "it ended as \(meta.status)" }
                let text = exception.pythonString
                return text.isEmpty ? exception.className : "\(exception.className): \(text)"
            } catch {
                if pause == 0 { return "it failed, and the reason can't be read: \(error)" }
                try? await Task.sleep(for: .seconds(pause))
            }
        }
        return "it failed"
    }
}

/// Starts a process; its result is that of the process, under the id of this task.
struct ProcessBegin: CeleryTask {
    static let name = "chard.process.start"
    static let options = TaskOptions(queue: ProcessMessage.queue)

    var process: String
    var input: CeleryValue?
    var version: String?
    var project: String?
    /// The id and the call of the process that this one is a part of.
    var parent: CeleryValue?

    func run(_ engine: ProcessEngine, _ context: TaskContext) async throws {
        guard let input = (input ?? .null).isNull ? [:] : input?.mapValue else {
            throw ExceptionRecord.typeError(
                "the input of a process must be a dict, not \((input ?? .null).pythonTypeName)"
            )
        }
        var start = ProcessStart(process, input: input, project: project)
        if let version {
            guard let range = VersionRange(version) else {
                throw ExceptionRecord.valueError("\"\(version)\" is no version; write 2.1.0, ^2 or ~2.1")
            }
            start.version = range
        }
        start.replies = context.message.ignoreResult != true
        if case .array(let pair)? = parent, pair.count == 2, let id = pair[0].stringValue, let call = pair[1].intValue {
            start.parent = ProcessState.Parent(process: id, call: call)
        }
        do {
            _ = try await engine.submit(ProcessID.of(task: context.id), .start(start), isPatient: true)
        } catch let error where error is ProcessRefusal || error is TemplateError {
            throw ExceptionRecord.valueError("\(error)")
        }
        // Nothing is stored now: whoever waits gets the end of the process.
        throw TaskIgnored()
    }
}

/// What processes are told; nobody waits for an answer.
protocol ProcessNews: CeleryTask {}

extension ProcessNews {
    static var options: TaskOptions { TaskOptions(queue: ProcessMessage.queue, ignoreResult: true) }
}

/// A callback: the task of a step has ended.
struct ProcessDone: ProcessNews {
    static let name = "chard.process.done"

    var result: CeleryValue?
    var process: String
    var call: Int
}

/// An errback, which is called with the id of the failed task.
struct ProcessFailed: ProcessNews {
    static let name = "chard.process.failed"

    var task: String
    var process: String
    var call: Int
}

/// A process that is a part of another has failed.
struct ProcessBroken: ProcessNews {
    static let name = "chard.process.broken"

    var process: String
    var call: Int
    var error: String
}

struct ProcessCancel: ProcessNews {
    static let name = "chard.process.cancel"

    var process: String
    var reason: String?
}

/// The process that it is a part of undoes it.
struct ProcessUndo: ProcessNews {
    static let name = "chard.process.undo"

    var process: String
    var call: Int
}

struct ProcessSignal: ProcessNews {
    static let name = "chard.process.signal"

    var process: String
    var name: String
    var value: CeleryValue?
}
