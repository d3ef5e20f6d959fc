import CeleryProtocol
import CeleryWorker
import ChardDurableProcesses
import ChardPostgres
import Logging
import OrderedCollections

/// The tasks on the queue `chard.process`: requests that any Celery client can send, and the reports of steps.
extension ProcessEngine {
    func register(in celery: Celery) {
        celery.register(ProcessBegin.self) { task, context in try await task.run(self, context) }
        celery.register(ProcessBeginWithInput.self) { task, context in try await task.run(self, context) }
        celery.register(ProcessAction.self) { task, context in try await task.run(self, context) }
        celery.register(ProcessEnd.self) { task, _ in try task.run() }
        celery.register(ProcessSignal.self) { task, context in
            try await self.deliver(.signal(task.name, task.value ?? .null, id: context.id), to: task.process, context)
        }
        celery.register(ProcessCancel.self) { task, context in
            try await self.deliver(.cancel(by: nil, reason: task.reason), to: task.process, context)
        }
        celery.register(ProcessUndo.self) { task, context in
            try await self.deliver(.undo(call: task.call), to: task.process, context)
        }
        registerReports(in: celery)
    }

    private func registerReports(in celery: Celery) {
        celery.register(ProcessDone.self) { task, _ in
            try await self.report(.succeeded(call: task.call, task.result ?? .null), to: task.process)
        }
        // A step that ran in this worker needs no message. If this throws, the message is sent after all.
        celery.take(ProcessDone.name) { args in
            guard args.count == 3, let process = args[1].stringValue, let call = args[2].intValue else {
                throw ProcessRefusal("invalid arguments for \(ProcessDone.name)")
            }
            try await self.perform(.succeeded(call: call, args[0]), on: process)
        }
        celery.register(ProcessFailed.self) { task, _ in
            try await self.report(self.failure(of: task.task, call: task.call), to: task.process)
        }
        celery.register(ProcessBroken.self) { task, context in
            let headers = context.message.customHeaders
            let type = ErrorType(
                stored: headers?[ProcessMessage.errorTypeHeader],
                bases: headers?[ProcessMessage.errorBasesHeader]
            )
            try await self.report(.failed(call: task.call, task.error, type: type), to: task.process)
        }
    }

    /// Applies a command that may arrive before the start, or more than once.
    private func deliver(_ command: ProcessCommand, to process: String, _ context: TaskContext) async throws {
        let origin = ProcessRequest.Origin(task: context.id, mayBeEarly: true)
        do {
            try ProcessID.check(process)
            let response = try await submit(
                ProcessRequest(process, .command(command), origin: origin, waitsForDatabase: true)
            )
            if response == nil {
                context.logger.info(
                    "process \(process) has not started; keeping the request for \(StoredRequest.lifetime)"
                )
            }
        } catch let error where error is ProcessRefusal || error is TemplateError {
            // The worker logs the failure.
            throw ExceptionRecord.valueError("rejected a request to process \(process): \(error)")
        }
    }
}

extension ExceptionRecord {
    /// The Python exception for a rejected request, or nil for other errors.
    init?(rejection error: any Error) {
        switch error {
        case is ProcessRefusal, is TemplateError: self = .valueError("\(error)")
        case is ProcessMissing: self.init(type: "LookupError", message: [.string("\(error)")])
        case is ProcessConflict: self.init(module: "chard", type: "ProcessConflict", message: [.string("\(error)")])
        case let error as PostgresError where error.isFinal:
            self = .valueError("the request cannot be stored: \(error)")
        case let record as ExceptionRecord: self = record
        default: return nil
        }
    }
}

/// A message to a process whose sender expects no result.
protocol ProcessNotification: CeleryTask {}

extension ProcessNotification {
    static var options: TaskOptions { TaskOptions(queue: ProcessMessage.queue, ignoreResult: true) }
}

/// The callback of a step, which reports that its task or subprocess has succeeded.
struct ProcessDone: ProcessNotification {
    static let name = "chard.process.done"

    var result: CeleryValue?
    var process: String
    var call: Int
}

/// The errback of a step, which is called with the ID of the failed task.
struct ProcessFailed: ProcessNotification {
    static let name = "chard.process.failed"

    var task: String
    var process: String
    var call: Int
}

/// Reports to a parent process that its subprocess has failed.
struct ProcessBroken: ProcessNotification {
    static let name = "chard.process.broken"

    var process: String
    var call: Int
    var error: String
}

/// Cancels a process, for a client or for its parent.
struct ProcessCancel: ProcessNotification {
    static let name = "chard.process.cancel"

    var process: String
    var reason: String?
}

/// Compensates a subprocess for its parent, which waits for the report under `call`.
struct ProcessUndo: ProcessNotification {
    static let name = "chard.process.undo"

    var process: String
    var call: Int
}

/// Sends a signal to a process.
struct ProcessSignal: ProcessNotification {
    static let name = "chard.process.signal"

    var process: String
    var name: String
    var value: CeleryValue?
}
