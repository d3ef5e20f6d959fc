import ChardTestServers
import Foundation
import Synchronization
import Testing

@testable import ChardAIClients
@testable import ChardHTTP

@Suite("What model servers are asked, and how long", .timeLimit(.minutes(5)))
struct ModelServerCallTests {
    private let prompt = ModelRequest(
        model: "m",
        input: .prompt("2 + 2?", system: nil),
        options: ["num_predict": .integer(9)]
    )

    private static func chat() -> HTTPTestServer.Reply {
        let chunk = #"data: {"choices": [{"delta": {"content": "4"}, "finish_reason": "stop"}]}"#
        return .ok(Array("\(chunk)\n\ndata: [DONE]\n\n".utf8))
    }

    private static func refusal(_ status: String, _ message: String, _ header: String = "X: y") -> HTTPTestServer.Reply
    {
        let body = #"{"error": {"message": "\#(message)"}}"#
        return .init("HTTP/1.1 \(status)\r\n\(header)\r\nContent-Length: \(body.utf8.count)\r\n\r\n\(body)")
    }

    /// Returns the requests that the server received, and the response.
    private func ask(
        _ limits: ModelServerLimits = .init(),
        _ reply: @escaping @Sendable (HTTPTestServer.Request) async -> HTTPTestServer.Reply
    ) async throws -> (requests: [String], answer: Result<String, ModelServerError>) {
        let requests = Mutex<[String]>([])
        let server = try await HTTPTestServer { request in
            requests.withLock { $0.append("\(request.head.split(separator: " ")[1]) \(request.body)") }
            return await reply(request)
        }
        let answer: Result<String, ModelServerError>
        do {
            let client = OpenAIServer(address: server.url, limits: limits)
            answer = .success(try await client.complete(prompt) { _ in }.text)
        } catch let error as ModelServerError {
            answer = .failure(error)
        }
        return (requests.withLock { $0 }, answer)
    }

    @Test func aPromptAloneIsAChat() async throws {
        let (requests, answer) = try await ask { _ in Self.chat() }
        #expect(answer == .success("4") && requests.count == 1)
        #expect(requests[0].hasPrefix("/chat/completions ") && requests[0].contains(#""max_tokens":9"#))
        #expect(requests[0].contains(#""messages":[{"role":"user","content":"2 + 2?"}]"#))
    }

    @Test func newerModelsGetTheLimitByItsNewName() async throws {
        let (requests, answer) = try await ask { request in
            guard request.body.contains(#""max_tokens""#) else { return Self.chat() }
            return Self.refusal("400 Bad Request", "Use 'max_completion_tokens' instead.")
        }
        #expect(answer == .success("4") && requests.count == 2)
        #expect(requests.last?.contains(#""max_completion_tokens":9"#) == true)
    }

    @Test func aModelWithoutConversationsGoesOnWithTheText() async throws {
        let (requests, answer) = try await ask { request in
            guard request.head.contains("/chat/") else { return Self.chat() }
            return Self.refusal("400 Bad Request", "the tokenizer has no chat template")
        }
        #expect(answer == .success("4") && requests.last?.hasPrefix("/completions ") == true)
        #expect(requests.last?.contains(#""prompt":"2 + 2?""#) == true)
    }

    @Test func aBusyServerSaysWhenToComeAgain() async throws {
        let answer = try await ask { _ in Self.refusal("429 Too Many Requests", "slow down", "Retry-After: 7") }.answer
        #expect(answer == .failure(.failed(status: 429, message: "slow down", retryAfter: .seconds(7))))
    }

    @Test func aRequestThatExceedsTheRateLimitByItselfIsRefused() async throws {
        let message = "Request too large for gpt-4 on tokens per min"
        let answer = try await ask { _ in Self.refusal("429 Too Many Requests", message) }.answer
        #expect(answer == .failure(.refused(status: 429, message: message)))
    }

    @Test func aRequestThatWasNotSentDiffersFromALostConnection() async throws {
        let lost = try await ask { _ in .init("", closes: true) }.answer
        #expect(lost == .failure(.connectionLost(CurlTransfer.closed)))

        let error = await #expect(throws: ModelServerError.self) {
            try await OpenAIServer(address: "http://nobody.invalid").complete(prompt) { _ in }
        }
        guard case .unreachable? = error else {
            Issue.record("not unreachable: \(String(describing: error))")
            return
        }
    }

    @Test(arguments: [
        (#"model "m" not found, try pulling it first"#, true), ("The model `m` does not exist.", true),
        ("This is a chat model and not supported in the v1/completions endpoint.", false), ("Not Found", false),
    ])
    func aMissingModel(message: String, isMissing: Bool) {
        #expect(ModelServerCall.isMissingModel(message) == isMissing)
    }

    @Test func anAnswerMayTakeLongToBegin() async throws {
        var limits = ModelServerLimits()
        limits.silence = .milliseconds(50)
        let slow: @Sendable (HTTPTestServer.Request) async -> HTTPTestServer.Reply = { _ in
            try? await Task.sleep(for: .milliseconds(300))
            return Self.chat()
        }
        #expect(try await ask(limits, slow).answer == .success("4"))
        limits.beginning = .milliseconds(100)
        #expect(try await ask(limits, slow).answer == .failure(.timedOut(after: .milliseconds(100))))
    }
}
