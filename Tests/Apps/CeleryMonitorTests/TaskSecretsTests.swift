import CeleryProtocol
import OrderedCollections
import Testing

@testable import CeleryMonitor
@testable import ChardHistory
@testable import ChardMonitorModel

/// The value of a redacted argument must not appear in the task's output.
@Suite struct TaskSecretsTests {
    private let usual = Redaction(Redaction.usualSecrets)

    @Test(arguments: [
        ("{'password': 'SEKpass1'}", "login with SEKpass1!", "login with ***!"),
        (#"{'password': 'it\'s me'}"#, #"E("it's me") it\'s me"#, #"E("***") ***"#),
        (#"{'password': 'ab\cd'}"#, #"ab\cd E('ab\\cd')"#, "*** E('***')"),
        (#"{'password': 'ab\cd'}"#, #"E("bad 'ab\\\\cd'")"#, #"E("bad '***'")"#),
        (#"{'password': 'it\'s"x'}"#, #"E('bad \'it\\\'s"x\'') "it's\"x""#, #"E('bad \'***\'') "***""#),
        (#"{'password': 'abc\'}"#, #"E("bad 'abc\\\\'") abc"#, #"E("bad '***'") abc"#),
        (#"{'password': 'ab\\'cd'}"#, #"bad ab\'cd, ab\\\\\\\'cd"#, "bad ***, ***"),
        ("{'password': 'ab\ncd'}", "ab\ncd " + #"ab\ncd ab\\ncd abncd"#, "*** *** *** abncd"),
        ("{'credentials': {'user': 'admin', 'keys': ['k-123']}}", "user admin k-123", "user *** ***"),
        ("{'card_number': 41114111}", "bad 41114111", "bad ***"),
        ("{'h': {'Authorization': 'Bearer abcdef'}}", "bad abcdef", "bad ***"),
        ("{'dsn': 'postgres://app:SEKdsn@db'}", "bad SEKdsn", "bad ***"),
        ("{'password': 'password'}", "password=hunter2", "***=***"),
        ("{'password': None, 'token': 'a', 'secret': ''}", "None a", "None a"),
        ("{'token': 'abcdef\\", "abc", "abc"),
    ])
    func valuesAreRemovedFromTheTasksOutput(kwargs: String, said: String, shown: String) {
        let secrets = TaskSecrets()
        _ = secrets.removed(from: [["uuid": "a", "kwargs": .string(kwargs)]], by: usual, maxText: 1000)
        for key in ["result", "exception", "traceback", "message"] {
            let events: [CeleryMap] = [["uuid": "a", key: .string(said)], ["uuid": "b", key: .string(said)]]
            let after = secrets.removed(from: events, by: usual, maxText: 1000)
            #expect(after.map { $0[key]?.stringValue } == [shown, said])
        }
    }

    @Test func memoryIsBoundedAndOnlyForTasksWithSecrets() {
        let secrets = TaskSecrets(maxBytes: 4000)
        let events: [CeleryMap] = (0..<100).map { ["uuid": .string("\($0)"), "kwargs": "{'token': 'abcd'}"] }
        let plain: CeleryMap = ["uuid": "plain", "kwargs": "{'n': 'abcd'}"]
        let after = secrets.removed(from: events + [plain], by: usual, maxText: 1000)
        #expect(after.first?["kwargs"] == "{'token': '***'}" && after.last == plain)
        #expect(secrets["0"] == nil && secrets["99"] != nil && secrets["plain"]?.isEmpty == true)
    }

    @Test func onlyCodeIsKeptOfATaskWithUnknownArguments() {
        let traceback = """
            Traceback (most recent call last):
              File "gate.py", line 3, in enrol
                check(password)
            gate.Refused: with SEKpass1
              and SEKpass1 again
            SEKpass1: a note
            Traceback (most recent call last):
              login('SEKpass1')
            Refused: again

            During handling of the above exception, another exception occurred:

            Traceback (most recent call last):
              File "gate.py", line 5, in enrol
            celery.exceptions.Retry: Retry in 1s
            """
        let event: CeleryMap = [
            "uuid": "a", "exception": "Refused('SEKpass1')", "traceback": .string(traceback), "result": "'SEKpass1'",
            "message": "SEKpass1", "meta": ["done": 1, "status": "SEKpass1"],
        ]
        let shown = TaskSecrets().withholding(event)
        #expect(!"\(shown)".contains("SEK") && shown["exception"] == "Refused('***')" && shown["meta"] == ["done": 1])
        let kept = shown["traceback"]?.stringValue ?? ""
        #expect(kept.contains("check(password)\ngate.Refused: ***") && Traceback.context(in: kept) == "Refused")
    }

    @Test(arguments: [("task-failed", ["E('with ***')"]), ("task-retried", [])])
    func lateArgumentsReleaseOutputUnlessTheyAreARetrys(type: String, shown: [String]) {
        let secrets = TaskSecrets()
        _ = secrets.withholding(["type": .string(type), "uuid": "a", "exception": "E('with SEKpass1')"])
        #expect(secrets.released(by: usual).isEmpty)
        _ = secrets.removed(from: [["uuid": "a", "kwargs": "{'token': 'SEKpass1'}"]], by: usual, maxText: 1000)
        #expect(secrets.released(by: usual).compactMap { $0["exception"]?.stringValue } == shown)
    }

    @Test func aStoredResultIsWithheldIfTheValuesAreForgotten() {
        var task = TaskRecord(id: "a", timestamp: 1)
        task.kwargs = "{'password': '***'}"
        let meta = ResultMeta(taskID: "a", status: .success, result: "with SEKpass1")
        #expect(StoredResult(task, meta, nil, usual).storedText?.hasPrefix("Not shown") == true)
        let known = usual.hidingSecrets(args: [], kwargs: ["password": "SEKpass1"])
        #expect(StoredResult(task, meta, nil, known).storedText == "'with ***'")
    }
}
