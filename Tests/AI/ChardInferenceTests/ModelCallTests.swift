import CeleryProtocol
import ChardAIClients
import ChardHTTP
import Logging
import Synchronization
import Testing

@testable import ChardInference

/// A server that fails on requests with a format.
private final class ScriptedServer: ModelServer {
    let address = "http://scripted"
    let isBroken = Atomic(false)
    let asked = Mutex<[String]>([])

    func models() async throws -> [String] { ["Org/Model"] }

    func complete(
        _ request: ModelRequest,
        onPiece: @escaping @Sendable (ModelPiece) -> Void
    ) async throws -> ModelCompletion {
        asked.withLock { $0.append(request.model) }
        if isBroken.load(ordering: .relaxed) || request.format != nil {
            throw ModelServerError.failed(status: 500, message: "crashed")
        }
        return ModelCompletion(text: "ok", finishReason: "stop")
    }

    func embed(_ texts: [String], model: String) async throws -> ModelEmbeddings { ModelEmbeddings(vectors: []) }
}

@Suite(.timeLimit(.minutes(5))) struct ModelCallTests {
    private let server = ScriptedServer()

    private func error(model: String = "org/model", format: CeleryValue? = nil) async -> ModelServerError? {
        let member = PoolMember(number: 0, server: server, InferenceConfiguration()) { _ in }
        do {
            _ = try await member.complete(ModelRequest(model: model, input: .prompt("x", system: nil), format: format))
            {
                _ in
            }
            return nil
        } catch {
            return error as? ModelServerError
        }
    }

    @Test func aCallUsesTheServersSpelling() async {
        #expect(await error() == nil)
        #expect(server.asked.withLock { $0 } == ["Org/Model"])
    }

    @Test func aServerIsNotAskedForAModelThatItDoesNotList() async {
        #expect(await error(model: "other") == .unknownModel("other is not in its list"))
        #expect(server.asked.withLock { $0.isEmpty })
    }

    @Test func aFailureCountsOnlyIfTheControlRequestFailsToo() async {
        #expect(await error(format: "json")?.symptom == .harmless)
        server.isBroken.store(true, ordering: .relaxed)
        #expect(await error(format: "json")?.symptom == .broken)
    }

    @Test(
        arguments: [
            ([:], false), (["temperature": .number(1.5)], false), (["seed": .integer(-1)], false),
            (["temperature": .integer(0)], true), (["temperature": .number(0)], true), (["top_k": .integer(1)], true),
            (["temperature": .number(1.5), "seed": .integer(7)], true), (["seed": .integer(4_294_967_295)], false),
        ] as [([String: JSONValue], Bool)]
    )
    func determinism(options: [String: JSONValue], expected: Bool) {
        let request = ModelRequest(model: "m", input: .prompt("x", system: nil), options: options)
        #expect(request.isDeterministic == expected)
    }

    @Test func anIgnoredFormatIsReported() {
        let request = ModelRequest(model: "m", input: .prompt("x", system: nil), format: "json")
        #expect(request.problem(with: ModelCompletion(text: "Hello", finishReason: "stop")) != nil)
        #expect(request.problem(with: ModelCompletion(text: " {}\n", finishReason: "stop")) == nil)
        #expect(request.problem(with: ModelCompletion(text: "{", finishReason: "length")) == nil)
    }

    @Test func theAdviceOnAFormatFitsTheRequest() {
        var request = ModelRequest(model: "m", input: .prompt("x", system: nil), format: "json")
        let cut = ModelCompletion(text: "{", finishReason: "stop")
        #expect(request.problem(with: cut)?.contains("supports format") == true)
        request.options["stop"] = .array([.string(":")])
        #expect(request.problem(with: cut)?.contains("option stop") == true)
    }

    @Test func theCaseOfAModelIsNotPartOfTheCacheKey() {
        let keys = ["SmolLM2", "smollm2:latest"].map { name in
            CacheKey.completion(ModelRequest(model: name, input: .prompt("x", system: nil)))
                + CacheKey.embedding("x", model: name)
        }
        #expect(keys[0] == keys[1])
    }

    @Test func anOptionThatOnlyOllamaHasIsReportedOnce() {
        var configuration = InferenceConfiguration()
        configuration.instances = [ModelInstance(address: "a"), ModelInstance(address: "b", api: .openai)]
        let service = InferenceService(configuration, redis: nil, logger: Logger(label: "test"))
        let options: [String: JSONValue] = ["num_ctx": .integer(512), "seed": .integer(1)]
        let request = ModelRequest(model: "m", input: .prompt("x", system: nil), options: options)
        #expect(["a", "b", "b"].map { service.warnAboutIgnoredOptions(of: request, at: $0) } == [[], ["num_ctx"], []])
    }

    @Test func toolsThinkingAndTheOrderOfASchemaArePartOfTheCacheKey() {
        var requests = Array(repeating: ModelRequest(model: "m", input: .prompt("x", system: nil)), count: 5)
        requests[1].format = ["a": "1", "b": "2"]
        requests[2].format = ["b": "2", "a": "1"]
        requests[3].think = .off
        requests[4].tools = [["type": "function"]]
        #expect(Set(requests.map(CacheKey.completion)).count == requests.count)
    }
}
