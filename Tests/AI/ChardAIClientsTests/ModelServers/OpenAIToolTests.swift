import CeleryProtocol
import Testing

@testable import ChardAIClients

@Suite struct OpenAIToolTests {
    private func completion(_ deltas: [String], finish: String) throws -> ModelCompletion {
        var reading = CompletionReading()
        let chunks = deltas.map { #"{"choices":[{"delta":\#($0)}]}"# }
        for data in chunks + [#"{"choices":[{"finish_reason":"\#(finish)"}]}"#, "[DONE]"] {
            if let event = try OpenAIServer.event(Array("data: \(data)".utf8)) { _ = reading.add(event) }
        }
        return try reading.finished()
    }

    private let start = #"{"tool_calls":[{"index":0,"id":"x","function":{"name":"f","arguments":"{\"b\":1,"}}]}"#

    @Test func interleavedCallsAreAssembled() throws {
        let found = try completion(
            [
                #"{"reasoning_content":"a"}"#, #"{"reasoning":"b"}"#, start,
                #"{"tool_calls":[{"index":1,"function":{"name":"g"}}]}"#,
                #"{"tool_calls":[{"index":0,"function":{"arguments":"\"a\":2}"}}]}"#,
            ],
            finish: "stop"
        )
        #expect(found.thinking == "ab" && found.finishReason == "tool_calls")
        #expect(found.toolCalls.map { $0.name + $0.arguments.plainJSONText } == [#"f{"b":1,"a":2}"#, "g{}"])
        #expect(found.toolCalls.allSatisfy { !$0.id.isEmpty })
    }

    @Test func anIncompleteCallIsAnErrorOfTheRequest() {
        let error = #expect(throws: ModelServerError.self) { try completion([start], finish: "length") }
        #expect(error.map(isRefusal) == true)
    }

    @Test func toolResultsAreLinkedToTheirCalls() {
        var calls = ChatMessage(.assistant, "")
        calls.toolCalls = [ToolCall(id: "", name: "f", arguments: [:]), ToolCall(id: "x", name: "g", arguments: [:])]
        var named = ChatMessage(.tool, "1")
        named.toolName = "g"
        let linked = [calls, named, ChatMessage(.tool, "2")].linkingToolResults()
        #expect(linked.map(\.toolCallID) == [nil, "x", "call_0_0"])
        #expect(linked.map(\.toolName) == [nil, "g", "f"])
    }

    @Test func eachRephrasingIsTriedOnce() {
        var original = ModelRequest(model: "m", input: .prompt("x", system: nil), format: "json")
        original.think = .off
        var request = OpenAIRequest(original)
        for message in ["Unknown parameter: chat_template_kwargs", "Invalid schema for response_format"] {
            let attempts = [request.adapt(to: message), request.adapt(to: message)]
            #expect(attempts == [true, false])
        }
        #expect(request.body["reasoning_effort"]?.stringValue == "none")
        #expect(request.body["response_format"]?.plainJSONText == #"{"type":"json_object"}"#)
    }

    @Test(arguments: [
        (500, "invalid JSON schema in format", false), (501, "This server does not support embeddings", false),
        (200, "Failed to parse input at pos 22", false), (500, "out of memory", true), (502, "invalid format", true),
    ])
    func serverErrorsAreClassifiedByTheirCause(status: Int, message: String, counts: Bool) {
        #expect(isRefusal(ModelServerError.reported(status: status, message: message)) != counts)
    }

    private func isRefusal(_ error: ModelServerError) -> Bool { if case .refused = error { true } else { false } }
}
