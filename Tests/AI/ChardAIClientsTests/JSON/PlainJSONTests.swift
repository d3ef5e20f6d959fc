import CeleryProtocol
import Foundation
import Testing

@testable import ChardAIClients

@Suite("JSON for model servers")
struct PlainJSONTests {
    @Test(arguments: [#"{"b":[1,2.5,null],"a":"é\n"}"#, #"{"__type__":"uuid","__value__":"x"}"#])
    func roundTripsUnchanged(text: String) throws {
        #expect(try CeleryValue(plainJSON: Array(text.utf8)).plainJSONText == text)
    }

    @Test(arguments: ["NaN", "-Infinity", "1 2", String(repeating: "[", count: 65) + String(repeating: "]", count: 65)])
    func rejects(text: String) {
        #expect(throws: JSONInputError.self) { try CeleryValue(plainJSON: Array(text.utf8)) }
    }

    @Test func stringsMayHaveLineBreaksAndInvalidBytes() throws {
        #expect(try CeleryValue(plainJSON: Array("\"a\nb\"".utf8)) == .string("a\nb"))
        #expect(try CeleryValue(plainJSON: Array("\"a".utf8) + [0xFF] + Array("\"".utf8)) == .string("a\u{FFFD}"))
    }

    @Test func numbersMayHaveLeadingZeros() throws {
        #expect(try CeleryValue(plainJSON: Array("[07, -01.5]".utf8)) == .array([.int(7), .double(-1.5)]))
    }

    @Test func absentMembersAreOmitted() {
        #expect(ChatMessage(.user, "x").json.plainJSONText == #"{"role":"user","content":"x"}"#)
        var body: CeleryValue = ["a": 1, "b": 2, "c": .null]
        body[member: "a"] = .int(3)
        body[member: "b"] = nil
        #expect(body.plainJSONText == #"{"c":null,"a":3}"#)
        #expect(body[member: "c"] == nil)
    }

    @Test func cachedToolCallsKeepTheirFormat() throws {
        let stored = #"{"arguments":"{\"b\":1,\"a\":2}","id":"c","name":"f"}"#
        let call = try JSONDecoder().decode(ToolCall.self, from: Data(stored.utf8))
        #expect(call == ToolCall(id: "c", name: "f", arguments: ["b": 1, "a": 2]))
        let encoder = JSONEncoder()
        encoder.outputFormatting = .sortedKeys
        #expect(try encoder.encode(call) == Data(stored.utf8))
    }
}
