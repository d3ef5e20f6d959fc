import CeleryWorker
import ChardAIClients
import ChardInference
import ChardTestServers
import ChardTestWaiting
import ChardTesting
import Logging
import Synchronization
import Testing

@testable import ChardBuiltinTasks
@testable import ChardSettings

/// An Ollama whose responses a test replaces.
private final class Ollama: Sendable {
    struct Faults {
        var list: HTTPTestServer.Reply?
        var call: HTTPTestServer.Reply?
        /// Whether the list fails like the call, once a call has failed.
        var crashes = false
        /// The numbers of the calls that get a 429.
        var limited: Set<Int> = []
    }

    let faults = Mutex(Faults())
    let calls = Atomic(0)
    private let servers = Mutex<[HTTPTestServer]>([])

    /// Starts the server, and returns its address.
    func start(model: String = "m") async throws -> String {
        let server = try await HTTPTestServer { [weak self] request in self?.reply(to: request, model: model) }
        servers.withLock { $0.append(server) }
        return server.url
    }

    func fail(list: HTTPTestServer.Reply? = nil, call: HTTPTestServer.Reply? = nil, crashes: Bool = false) {
        faults.withLock { $0 = Faults(list: list, call: call, crashes: crashes) }
    }

    private func reply(to request: HTTPTestServer.Request, model: String) -> HTTPTestServer.Reply {
        let list = HTTPTestServer.Reply.ok(Array(#"{"models": [{"name": "\#(model)"}]}"#.utf8))
        return faults.withLock { faults in
            if request.head.hasPrefix("GET") { return faults.list ?? list }
            if faults.limited.contains(calls.add(1, ordering: .relaxed).newValue) { return status(429) }
            if faults.crashes { faults.list = faults.call }
            return faults.call ?? .ok(Array(#"{"embeddings": [[1, 0]]}"#.utf8))
        }
    }
}

private func status(_ code: Int, _ body: String = "", header: String = "X: y") -> HTTPTestServer.Reply {
    .init("HTTP/1.1 \(code) Error\r\n\(header)\r\nContent-Length: \(body.utf8.count)\r\n\r\n\(body)")
}

/// The built-in tasks on a worker whose delays take no time.
@Suite(.timeLimit(.minutes(5))) struct ModelOutageTests {
    /// A user's task that must not start again.
    struct Once: CeleryTask {
        static let name = "once"
        static let options = TaskOptions(retry: RetryPolicy(maxRetries: 0, backoff: .exponential()) { _ in false })
    }

    struct ThreeCalls: CeleryTask {
        static let name = "three"
    }

    private let ollama = Ollama()

    private func worker(
        _ addresses: [String],
        _ change: (inout InferenceConfiguration) -> Void = { _ in }
    ) throws -> TestWorker {
        var configuration = WorkerConfiguration()
        configuration.resultBackend.url = nil
        var settings = configuration.section(InferenceSettings.self)
        settings.service.instances = addresses.map { ModelInstance(address: $0) }
        settings.service.limits.silence = .seconds(60)
        settings.service.healthInterval = .seconds(3600)
        settings.service.cache.isOn = false
        change(&settings.service)
        configuration.sections[InferenceSettings.key.name] = settings
        return try TestWorker(configuration) { celery in
            BuiltinTasks(celery).register()
            celery.register(Once.self) { _, context in try await Self.call(context) }
            celery.register(ThreeCalls.self) { _, context in
                for _ in 0..<3 { try await Self.call(context) }
            }
        }
    }

    private static func call(_ context: TaskContext) async throws {
        guard let stores = context.celery.taskStores else { return }
        _ = try await stores.perform(for: context) {
            try await stores.embed(["a"], model: "m", isBulk: false, owner: "")
        }
    }

    /// Returns a worker that has already called the server.
    private func warmWorker(_ change: (inout InferenceConfiguration) -> Void = { _ in }) async throws -> TestWorker {
        let worker = try worker([try await ollama.start()], change)
        _ = try await worker.run("ai.inference.embed", args: ["m", ["a"]] as [CeleryValue])
        return worker
    }

    private func embed(on worker: TestWorker, model: String = "m") async throws -> Attempt {
        try await worker.attempt("ai.inference.embed", args: [.string(model), ["a"]])
    }

    /// The retries that the task has used, or nil if it has ended.
    private func usedRetries(_ id: String, _ worker: TestWorker) -> Int? {
        guard let message = worker.waiting.first(where: { $0.id == id })?.message else { return nil }
        return message.retries - (message.header("x-chard-waits")?.intValue ?? 0)
    }

    private func failure(_ attempt: Attempt) -> String? {
        if case .failed(let exception) = attempt.ending { "\(exception)" } else { nil }
    }

    private func finish(_ id: String, on worker: TestWorker) async throws {
        try await eventually("the task succeeds", within: .seconds(120)) {
            if case .succeeded = try await worker.attempt(id: id).ending { true } else { false }
        }
    }

    @Test(arguments: [(429, false), (503, false), (503, true), (502, true)])
    func anOutageOfTenMinutesUsesNoRetry(code: Int, failsList: Bool) async throws {
        let worker = try await warmWorker()
        ollama.fail(list: failsList ? status(code) : nil, call: status(code))
        let id = try await embed(on: worker).id
        // Each wait takes at least two seconds.
        for _ in 0..<300 { _ = try await worker.attempt(id: id) }
        #expect(usedRetries(id, worker) == 0)
        ollama.fail()
        try await finish(id, on: worker)
    }

    @Test func aWorkerThatStartsWhileTheModelLoadsMakesNoCall() async throws {
        ollama.fail(list: status(503, #"{"error": "Loading model"}"#))
        let worker = try worker([try await ollama.start()])
        let id = try await embed(on: worker).id
        #expect(usedRetries(id, worker) == 0)
        #expect(ollama.calls.load(ordering: .relaxed) == 0)
        ollama.fail()
        try await finish(id, on: worker)
    }

    @Test func retryAfterDelaysTheTaskAndHoldsBackOthers() async throws {
        let worker = try await warmWorker()
        ollama.fail(call: status(429, header: "Retry-After: 900"))
        for _ in 0..<2 {
            let attempt = try await embed(on: worker)
            guard case .retry(let delay, _) = attempt.ending else { throw ExceptionRecord.runtimeError("no retry") }
            #expect(delay > .seconds(600))
        }
        #expect(ollama.calls.load(ordering: .relaxed) == 2)
    }

    @Test(arguments: [HTTPTestServer.Reply("", closes: true), status(500), status(502), status(200, "{")])
    func aCallThatTheServerHasAcceptedUsesARetry(reply: HTTPTestServer.Reply) async throws {
        let worker = try await warmWorker()
        ollama.fail(call: reply)
        #expect(usedRetries(try await embed(on: worker).id, worker) == 1)
    }

    @Test func aTaskThatCrashesTheServerBehindAProxyUsesItsRetries() async throws {
        let worker = try await warmWorker()
        ollama.fail(call: status(502), crashes: true)
        let id = try await embed(on: worker).id
        #expect(usedRetries(id, worker) == 0)
        ollama.fail(call: status(502), crashes: true)
        try await eventually(within: .seconds(120)) {
            _ = try await worker.attempt(id: id)
            return usedRetries(id, worker) == 1
        }
    }

    @Test(arguments: [
        (401, "", "api_key"), (403, "", "api_key"), (402, "", "billing"),
        (429, #"{"error": {"code": "insufficient_quota"}}"#, "billing"),
    ])
    func aDenialFailsAtOnce(code: Int, body: String, advice: String) async throws {
        let worker = try await warmWorker()
        ollama.fail(list: status(code, body), call: status(code, body))
        #expect(failure(try await embed(on: worker))?.contains(advice) == true)
    }

    @Test func aModelIsMissingOnlyWhenEveryServerHasAnswered() async throws {
        let other = Ollama()
        other.fail(list: status(503))
        let worker = try worker([try await ollama.start(), try await other.start(model: "rare")])
        let rare = try await embed(on: worker, model: "rare").id
        let missing = try await embed(on: worker, model: "missing").id
        #expect(usedRetries(rare, worker) == 0 && usedRetries(missing, worker) == 0)
        other.fail()
        try await finish(rare, on: worker)
        #expect(failure(try await worker.attempt(id: missing))?.contains("unknown model") == true)
        withExtendedLifetime(other) {}
    }

    @Test func tasksWaitWhileTheCircuitBreakerIsOpen() async throws {
        let worker = try await warmWorker { configuration in
            configuration.breaker.minimumCalls = 1
            configuration.breaker.openFor = .seconds(3600)
        }
        ollama.fail(call: status(500))
        #expect(usedRetries(try await embed(on: worker).id, worker) == 1)
        #expect(usedRetries(try await embed(on: worker).id, worker) == 0)
        #expect(ollama.calls.load(ordering: .relaxed) == 2)
    }

    @Test func aTaskThatHasWaitedBeforeDoesNotRepeatItsAnsweredCalls() async throws {
        let worker = try await warmWorker()
        ollama.faults.withLock { $0.limited = [2, 5] }
        let id = try await worker.attempt("three", args: [] as [CeleryValue]).id
        try await finish(id, on: worker)
        // The call that has warmed the worker, three answers and two rejections.
        #expect(ollama.calls.load(ordering: .relaxed) == 6)
    }

    @Test func aModelWhoseOnlyHostHasLeftIsAwaited() async throws {
        var configuration = InferenceConfiguration()
        let other = Ollama()
        let remaining = ModelInstance(address: try await ollama.start())
        configuration.instances = [remaining, ModelInstance(address: try await other.start(model: "rare"))]
        configuration.limits.silence = .seconds(60)
        let service = InferenceService(configuration, redis: nil, logger: Logger(label: "test"))
        defer { service.close() }
        try await eventually(within: .seconds(120)) { await service.outage(of: "rare") == nil }

        service.use([remaining])
        await #expect(throws: ServerOutage.self) { try await service.embeddings(of: ["a"], model: "rare") }
        await #expect(throws: InferenceError.self) { try await service.embeddings(of: ["a"], model: "missing") }
        withExtendedLifetime(other) {}
    }

    @Test func aTaskWithoutRetriesWaitsInItsSlot() async throws {
        let worker = try await warmWorker()
        ollama.fail(call: status(503))
        let running = try await worker.begin(Once())
        try await eventually("a second call", within: .seconds(120)) { ollama.calls.load(ordering: .relaxed) > 2 }
        ollama.fail()
        #expect(try await running.end.ending == .succeeded(.null))
    }
}
