import CeleryWorker
import Testing

@testable import ChardGateway

struct TaskEventsTests {
    private func view(_ status: TaskState?, _ result: CeleryValue = .null) -> TaskView {
        let record = TaskRecord(id: "id", task: "t", environment: "", created: 0)
        return TaskView(record: record, meta: status.map { ResultMeta(taskID: "id", status: $0, result: result) })
    }

    private func generating(_ text: String) -> TaskView { view(.progress, ["text": .string(text), "tokens": 1]) }

    private func words(_ events: [TaskEvents.Event]) -> [String] {
        events.map { $0.name == "token" ? "+" + ($0.data["text"]?.stringValue ?? "") : $0.name }
    }

    @Test func onlyChangesAreSent() {
        var events = TaskEvents(after: nil)
        #expect(words(events.advance(to: view(nil))) == ["state"])
        #expect(words(events.advance(to: view(nil))).isEmpty)
        #expect(words(events.advance(to: view(.progress, ["done": 1]))) == ["state", "progress"])
        #expect(words(events.advance(to: view(.progress, ["done": 1]))).isEmpty)
        #expect(words(events.advance(to: view(.progress, ["done": 2]))) == ["progress"])
        #expect(words(events.advance(to: view(.success, ["text": "no generation"]))) == ["end"])
    }

    @Test func anotherReplicaResumesFromAnID() {
        var first = TaskEvents(after: nil)
        let sent = first.advance(to: generating("Grü"))
        #expect(words(sent) == ["state", "+Grü"])
        var second = TaskEvents(after: sent.last?.id)
        #expect(words(second.advance(to: generating("Grüße"))) == ["state", "+ße"])
        #expect(words(second.advance(to: view(.success, ["message": ["content": "Grüße!"]]))) == ["+!", "end"])
    }

    @Test(arguments: ["Hi", "Howdy there"]) func aRestartedGenerationResetsTheText(_ text: String) {
        var events = TaskEvents(after: nil)
        _ = events.advance(to: generating("Hello"))
        #expect(words(events.advance(to: generating(text))) == ["reset", "+" + text])
    }

    @Test(arguments: ["", "-", "-1-0", "x-y", "99999999999999999999-1"]) func aForeignIDStartsFromTheBeginning(
        _ id: String
    ) {
        var events = TaskEvents(after: id)
        #expect(words(events.advance(to: generating("Hello"))).last == "+Hello")
    }

    @Test(arguments: [("abc", ["+bc", "end"]), ("ok", ["end"])])
    func aStringResultCompletesOnlyItsOwnText(_ result: String, _ expected: [String]) {
        var events = TaskEvents(after: nil)
        _ = events.advance(to: generating("a"))
        #expect(words(events.advance(to: view(.success, .string(result)))) == expected)
    }

    @Test func aCachedGenerationIsOneToken() {
        var events = TaskEvents(after: nil)
        #expect(words(events.advance(to: view(.success, ["text": "Hello", "tokens": [:]]))) == ["+Hello", "end"])
    }

    @Test func resourcesMatchTheirSchema() {
        let failure = ExceptionRecord.valueError("no").value
        let unreadable = TaskStates.meta([0x80, 4], of: "id")
        let views = [view(nil), view(.success, 1), view(.failure, failure), view(.revoked), generating("a")]
        for view in views + [view(unreadable.status, unreadable.result)] {
            #expect(TaskSchemas.task.violation(in: view.resource) == nil)
        }
        #expect(view(unreadable.status, unreadable.result).resource["error"]?["type"] == "UnreadableResult")
        #expect(view(.started, ["hostname": "w1"]).resource["progress"] == nil)
    }
}
