import CeleryWorker
import ChardWeb
import Testing

@testable import ChardGateway

struct TaskResourceTests {
    private func resource(stored document: String) -> CeleryValue {
        let record = TaskRecord(id: "id", task: "t", environment: "", created: 0)
        return TaskView(record: record, meta: TaskStates.meta(Array(document.utf8), of: "id")).resource
    }

    private static func nested(_ inner: String, levels: Int) -> String {
        String(repeating: "[", count: levels) + inner + String(repeating: "]", count: levels)
    }

    private func json(_ value: CeleryValue?) -> String {
        String(decoding: StrictJSON.bytes(value ?? .null), as: UTF8.self)
    }

    @Test(arguments: [
        #"{"__type__":"money","__value__":[1,"EUR"]}"#, #""cut \ud83d""#, #"{"\u00e9":1,"e\u0301":2}"#,
        #"["\udc80",{},[],{"a,":"}:"}]"#,
    ])
    func aResultThatSwiftCannotHoldIsPassedOnUnchanged(_ result: String) {
        let task = resource(stored: #"{"status": "SUCCESS", "result": \#(result), "task_id": "id"}"#)
        #expect(task["state"] == "SUCCESS" && json(task["result"]) == result)
    }

    @Test(arguments: [130, 100_000]) func aDeepResultIsStrictJSONOnOneLine(_ levels: Int) {
        let task = resource(stored: #"{"result": \#(Self.nested("NaN,\n 1", levels: levels)), "status": "SUCCESS"}"#)
        let isExpected = json(task["result"]) == Self.nested(#""NaN",1"#, levels: levels)
        #expect(task["state"] == "SUCCESS" && isExpected)
    }

    @Test func anExceptionWithADeepArgumentKeepsItsType() {
        let exception = #"{"exc_type": "ValueError", "exc_message": \#(Self.nested("1", levels: 200))}"#
        #expect(resource(stored: #"{"status": "FAILURE", "result": \#(exception)}"#)["error"]?["type"] == "ValueError")
    }

    @Test(arguments: ["", "[1]", "[1,]", "[1 2]", "[}", #"{"a"}"#, #"{"a":}"#, "{1:2}", #""open\"#, "x", "1}"])
    func anUnreadableStateIsNotAFailure(_ text: String) {
        for document in [text, #"{"status": "SUCCESS", "result": \#(text == "[1]" ? "" : text)}"#] {
            let task = resource(stored: document)
            #expect(task["state"] == "UNREADABLE" && task["done"] == false && task["progress"] == .none)
        }
    }

    @Test(arguments: [
        (ExceptionRecord(type: "ValueError", message: ["no stock", 3]), "no stock, 3"),
        (ExceptionRecord(type: "FileNotFoundError", message: [2, "No such file"]), "[Errno 2] No such file"),
        (ExceptionRecord(type: "KeyError", message: ["sku"]), "'sku'"),
        (.timeLimitExceeded(30), "the task exceeded its time limit of 30 s"),
        (.softTimeLimitExceeded(), "the task exceeded its soft time limit"),
    ])
    func anErrorIsNotShownAsATuple(_ exception: ExceptionRecord, _ message: String) {
        let task = resource(stored: json(["status": "FAILURE", "result": exception.value]))
        #expect(task["error"]?["message"] == .string(message))
    }
}
