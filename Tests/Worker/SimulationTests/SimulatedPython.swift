import CeleryProtocol
import ChardPython

@testable import ChardClient
@testable import ChardConfig
@testable import ChardEngine
@testable import ChardSettings

/// Does what Celery's tracer and `Request` do in a Python app's children and main process, and reports it as they do.
final class SimulatedPython: PythonHost, PythonExecutor {
    let sharesBackend = true
    let signals: Set<String> = []
    private let celery: Celery
    private let results: any ResultStore
    private let code: SimulatedCode

    init(_ celery: Celery, _ results: any ResultStore, _ code: SimulatedCode) {
        self.celery = celery
        self.results = results
        self.code = code
    }

    func register(_ name: String) {
        let task = PythonTask(
            name: name,
            options: TaskOptions(),
            maxDeliveries: nil,
            parameters: ["key", "call"],
            isVariadic: false,
            acceptsOtherArguments: false,
            defaults: [:],
            asyncConcurrency: nil,
            sendsEvents: true,
            hasOwnRequest: false
        )
        celery.registry.register(
            RegisteredTask(name: name, options: task.options, parameterNames: task.parameters, python: task) { _ in [] }
        )
    }

    // MARK: A child

    func run(_ run: TaskRun, flags: PythonFrame.Flags, start: RunStart) async -> PythonTaskExit {
        guard !Task.isCancelled,
            await withCheckedContinuation({ waiter in start.announce(run) { waiter.resume(returning: $0) } })
        else { return .notStarted }
        do {
            let arguments = try run.message.body.values().kwargs["call"] ?? .null
            let call = try CeleryDecoder().decode(Scenario.Call.self, from: arguments)
            return try await trace(try await code.run(call, attempt: run.message.retries), run, flags, start)
        } catch {
            return .lost("Worker exited prematurely: exitcode 1.")
        }
    }

    private func trace(
        _ end: SimulatedCode.End,
        _ run: TaskRun,
        _ flags: PythonFrame.Flags,
        _ start: RunStart
    ) async throws -> PythonTaskExit {
        switch end {
        case .value(let number):
            var end = PythonJobResult(.succeeded)
            if flags.contains(.mayHandOver), !run.ignoresResult {
                end.result = JSONWriter.bytes(.int(number))
            } else {
                await store(.success, .int(number), of: run)
            }
            return .reported(end)
        case .failure(let exception):
            await store(.failure, exception.value, of: run)
            return .reported(PythonJobResult(.failed))
        case .retry(let delay):
            let eta = Timestamp(microsecondsSince1970: celery.clock.wallTime).advanced(by: delay)
            try await publish(try run.message.retryDraft(eta: delay > .zero ? eta : nil), after: run, start)
            var end = PythonJobResult(.retried)
            end.delay = delay + .seconds(1)
            return .reported(end)
        case .replace(let call):
            var draft = TaskMessage.Draft(
                id: call.id,
                task: call.name,
                arguments: .values([], try call.kwargs),
                origin: ""
            )
            draft.replacedTaskNesting = run.message.replacedTaskNesting + 1
            try await publish(draft, after: run, start)
            return .reported(PythonJobResult(.ignored))
        case .requeue: return .reported(PythonJobResult(.rejected, answer: .requeue))
        case .crash: return .lost("Worker exited prematurely: signal 9 (SIGKILL).")
        }
    }

    private func publish(_ draft: TaskMessage.Draft, after run: TaskRun, _ start: RunStart) async throws {
        let now = Timestamp(microsecondsSince1970: celery.clock.wallTime)
        let queue = run.delivery.lane.queue.name
        let resources = start.services.resources
        let publication = try celery.publication(of: draft, routingKey: queue, now: now)
        let call: CeleryValue = [
            "task_id": .string(draft.id), "task": .string(draft.task), "retries": .int(draft.retries),
            "declarations": "", "is_json": false, "exchange": "", "routing_key": .string(queue),
            "mandatory": true,
        ]
        let attachments = [publication.properties, publication.body]
        let message = try PythonPublisher.Message(CallFields(call), attachments: attachments)
        _ = try await PythonPublisher(resources).publish(message, of: run)
    }

    /// Waits for the backend, as `outages.py` does.
    private func store(_ state: TaskState, _ value: CeleryValue, of run: TaskRun) async {
        guard !run.ignoresResult else { return }
        let document = ResultDocument(taskID: run.message.id, status: state, result: JSONWriter.bytes(value))
        while (try? await results.store(document)) == nil { await Task.yield() }
    }

    // MARK: The main process

    func request(
        _ name: String,
        _ arguments: CeleryMap,
        about message: PythonMessage?
    ) async throws(PythonHelper.Failure) -> PythonJobResult {
        let properties = message.flatMap { try? BasicProperties(decoding: $0.bytes, range: $0.properties) }
        guard let id = properties?.headers?["id"]?.stringValue else { return PythonJobResult(.succeeded) }
        do {
            if name == "lost", arguments["late"] == true { return PythonJobResult(.failed, answer: .requeue) }
            let exception = arguments["exception"] ?? ExceptionRecord.taskRevoked("revoked").value
            let state: TaskState = name == "revoked" ? .revoked : .failure
            try await results.store(ResultDocument(taskID: id, status: state, result: JSONWriter.bytes(exception)))
            return PythonJobResult(name == "revoked" ? .revoked : .failed)
        } catch {
            throw PythonHelper.Failure(description: "\(error)", cause: .unknown)
        }
    }

    func logError(_ line: String) async -> Bool { false }

    func copyResult(of task: String, from id: String, to other: String) async throws {
        guard let meta = try await results.meta(of: id), meta.status.isReady else {
            let exception = JSONWriter.bytes(ExceptionRecord.taskRevoked("unavailable").value)
            return try await results.store(ResultDocument(taskID: other, status: .revoked, result: exception))
        }
        try await results.store(
            ResultDocument(taskID: other, status: meta.status, result: JSONWriter.bytes(meta.result))
        )
    }

    func finalState(of id: String, task: String) async throws -> TaskState? {
        try await results.meta(of: id).flatMap { $0.status.isReady ? $0.status : nil }
    }

    func finishLostTask(_ message: PythonMessage, began: Double) async throws -> TaskState? {
        let properties = try BasicProperties(decoding: message.bytes, range: message.properties)
        return try await finalState(of: properties.headers?["id"]?.stringValue ?? "", task: "")
    }

    func flowArguments(_ delivery: Delivery, _ message: TaskMessage, _ task: PythonTask) async throws -> FlowArguments {
        FlowArguments(message, parameters: task.parameters)
    }
}
