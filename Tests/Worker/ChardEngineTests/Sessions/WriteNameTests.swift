import CeleryProtocol
import ChardState
import ChardTestSettings
import Foundation
import Testing

@testable import ChardDurableProcesses
@testable import ChardEngine

/// `Tests/Python/test_state.py` reads the same fixture.
struct WriteNameTests {
    @Test func writesHaveTheNamesThatPythonGivesThem() async throws {
        let url = Bundle.module.url(
            forResource: "write-names",
            withExtension: "json",
            subdirectory: "Fixtures/sessions"
        )
        let data = try Data(contentsOf: try #require(url))
        let cases = try #require(try JSONParser.parse(Array(data)).arrayValue)
        #expect(cases.count == 7)
        for item in cases {
            let headers = CallFields(try #require(item["headers"]))
            let id = try headers.text("id")
            let task = try headers.text("task")
            let argsRepr = try headers.text("argsrepr")
            let kwargsRepr = try headers.text("kwargsrepr")
            let retries = try headers.required("retries") { $0.intValue }
            let nesting = try headers.required("replaced_task_nesting") { $0.intValue }
            let message = try TaskMessage.sample { draft in
                draft.id = id
                draft.task = task
                draft.retries = retries
                draft.replacedTaskNesting = nesting
                draft.argsRepr = argsRepr
                draft.kwargsRepr = kwargsRepr
                if let again = item["headers"]?["x-chard-again"] { draft.headers["x-chard-again"] = again }
            }
            let run = TestRun.make(message)
            #expect(run.isRepeat == item["is_repeat"]?.boolValue)
            for write in try #require(item["writes"]?.arrayValue).map(CallFields.init) {
                let series = WriteNumbers.Series(
                    key: "key",
                    operation: try write.choice("operation"),
                    step: try write.text("step"),
                    within: try write.text("within")
                )
                let name = try await run.numberingWrite(in: series) { $0.id }
                if let expected = try write.optional("id", { $0.stringValue }) {
                    #expect(name == expected, "\(item["name"]?.stringValue ?? "")")
                } else {
                    #expect(name != TestRun.make(message).nextWrite(in: series).id)
                }
            }
        }
    }

    @Test func theNumbersOfFormat3CountOnlyWhileNothingWasSkipped() {
        var numbers = WriteNumbers()
        let update = WriteNumbers.Series(key: "key", operation: .update, step: "", within: "")
        _ = numbers.take(in: WriteNumbers.Series(key: "key", operation: .create, step: "", within: ""))
        var resumed = numbers
        numbers.resume(from: nil, after: "a")
        resumed.resume(from: [51], after: "a")
        #expect(numbers.next(in: update).formerNumber == 1 && resumed.next(in: update).formerNumber == nil)
    }

    @Test func aCallWithAValueOfTheWrongTypeIsRejected() throws {
        let call = CallFields(["step": 7, "expected": .bigInt("99999999999999999999"), "ttl": nil])
        #expect(throws: CallFields.Invalid.self) { try call.text("step") }
        #expect(throws: CallFields.Invalid.self) { try call.text("json") }
        #expect(throws: CallFields.Invalid.self) { try call.optional("expected") { $0.intValue } }
        #expect(try call.optional("ttl") { $0.intValue } == nil)
    }
}
