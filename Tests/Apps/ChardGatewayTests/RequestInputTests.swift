import CeleryWorker
import ChardStores
import NIOHTTP1
import Testing

@testable import ChardGateway

struct RequestInputTests {
    private let schema = Schema.oneOf([TaskSchemas.request, TaskSchemas.batchRequest])

    private func problem(_ body: String) -> Problem? {
        #expect(throws: Problem.self) {
            let value = try RequestBody.parse(Array(body.utf8), type: "application/json", schema, maxDepth: 4)
            _ = try TaskSubmission(value, now: Timestamp(microsecondsSince1970: 0))
        }
    }

    @Test(arguments: [
        ("", "task is missing"),
        ("[]", "the body must be an object"),
        (#"{"task": "a", "kwarg": {}}"#, #"kwarg is not a known property; did you mean "kwargs"?"#),
        (#"{"task": "a", "priority": 256}"#, "priority must be an integer from 0 to 255"),
        (#"{"task": "a", "countdown": -1}"#, "countdown must be a number"),
        (#"{"task": "a", "eta": "1970-01-02T00:00:00"}"#, "eta must be a time with a zone"),
        (#"{"task": "a", "eta": "1972-01-01T00:00:00Z"}"#, "eta is more than a year ahead"),
        (#"{"task": "a", "eta": "1970-01-02T00:00:00Z", "countdown": 1}"#, "the task has both"),
        (#"{"task": "a b"}"#, "the task's name contains a space"),
        (#"{"task": null}"#, "task must be a string"),
        (#"{"task": "a", "delay": null}"#, "delay is not a known property"),
        (#"{"task": "a", "tenant": 1.5}"#, "tenant must be an integer or a string of 1 to 200 characters"),
        (#"{"tasks": []}"#, "tasks must be an array of 1 to 1000 items"),
        (#"{"tasks": [{"task": "a"}, {"task": 1}]}"#, "tasks.1.task must be a string"),
    ])
    func anInvalidBodyIsExplained(_ body: String, _ detail: String) {
        let problem = problem(body)
        #expect(problem?.kind == .invalid)
        #expect(problem?.detail.hasPrefix(detail) == true, "\(problem?.detail ?? "")")
    }

    @Test(
        arguments: [
            ("NaN", 400), ("-Infinity", 400), ("1e999", 400), (String(repeating: "9", count: 4301), 422),
            (#"{"\u00e9": 1, "x": {"a": "}"}, "e\u0301": 2}"#, 422), ("{\"K\": 1, \"\u{212A}\": 2}", 422),
            (#""\ud83d""#, 422), (#""\ude00""#, 422), (#"{"\uD83Dx\uDE00": 1}"#, 422), (#""\ud83d\n""#, 422),
            (#""\ud83d\ude00 \\ud83d \ufffd""#, nil),
            (#"{"__type__": "Cart", "__value__": 1}"#, 422),
            (#"{"__type__": "decimal", "__value__": "1e99999999999999999999999"}"#, 422),
            (#"[{"\u00e9": "\":{"}, {"e\u0301": 1, "a": 1, "a": 2}]"#, nil),
            (#"{"__type__": "decimal", "__value__": "1.5E+30"}"#, nil),
            ("-" + String(repeating: "9", count: 4300), nil),
        ] as [(String, Int?)]
    )
    func onlyValuesThatWorkersReceiveUnchangedAreAccepted(_ body: String, _ status: Int?) {
        do {
            _ = try RequestBody.parse(Array(body.utf8), type: "application/json", .any, maxDepth: 4)
            #expect(status == nil)
        } catch {
            #expect(error.kind.status == status)
        }
    }

    @Test func nullMeansThatAnOptionalPropertyIsAbsent() throws {
        func parse(_ body: String) throws -> CeleryValue {
            try RequestBody.parse(Array(body.utf8), type: "application/json", schema, maxDepth: 8)
        }
        let task =
            #"{"task": "a", "countdown": null, "eta": null, "queue": null, "args": [null], "kwargs": {"b": null}}"#
        let expected: CeleryValue = ["task": "a", "args": [.null], "kwargs": ["b": .null]]
        #expect(try parse(task) == expected)
        #expect(try parse(#"{"tasks": [\#(task)]}"#) == ["tasks": [expected]])
        let named = try TaskSubmission(parse(#"{"task": "a", "tenant": "acme"}"#), now: .init(microsecondsSince1970: 0))
        #expect(named.tenant == "acme")
    }

    @Test func entityTagsAreCompared() throws {
        let listed = try Preconditions([
            "If-Match": #"W/"1", "2""#, "if-match": "3", "If-None-Match": #"W/"4", "other""#,
        ])
        #expect([nil, 1, 2, 3].map(listed.matches) == [false, false, true, true])
        #expect([nil, 3, 4].map(listed.excludes) == [false, false, true])
        let any = try Preconditions(["If-Match": "*", "If-None-Match": "*"])
        #expect(any.matches(1) && !any.matches(nil) && any.excludes(1) && !any.excludes(nil))
        for text in ["", "x", "*, 1", "\""] { #expect(throws: Problem.self) { try Preconditions(["If-Match": text]) } }
    }

    @Test(arguments: ["If-Match", "IF-NONE-MATCH", "if-unmodified-since"])
    func noChangeIgnoresACondition(_ name: String) {
        for endpoint in Endpoints.all where endpoint.method == .post {
            let head = RequestHead(id: "", method: "POST", path: "", headers: [name: "*"], peer: nil)
            #expect(throws: Problem.self) { try endpoint.values(path: [:], query: "", head: head) }
        }
    }

    @Test func aNameIsCheckedAgainstTheWorkersOfItsQueue() {
        var evidence = RegisteredNames.Evidence()
        evidence.add(
            names: ["w1": ["a"], "w2": ["b"], "w3": ["c"]],
            queues: ["w1": ["one", "shared"], "w2": ["two"], "silent": ["shared"]]
        )
        #expect(evidence.confirms("a", in: "one") && evidence.refutes("a", in: "two"))
        #expect(!evidence.refutes("a", in: "idle") && !evidence.refutes("b", in: "shared"))
        #expect(!evidence.refutes("c", in: "two"), "the queues of its worker are unknown")
    }

    @Test func aDeadlineDoesNotWaitForWorkThatIgnoresCancellation() async throws {
        let (never, release) = AsyncStream<Void>.makeStream()
        defer { release.finish() }
        await #expect(throws: CeleryError.self) {
            try await withDeadline(.milliseconds(1), "test", clock: SystemClock()) {
                await Task { for await _ in never {} }.value
            }
        }
        #expect(try await withDeadline(.seconds(600), "test", clock: SystemClock()) { 7 } == 7)
    }

    @Test func depthIsToldApartFromSyntax() {
        #expect(problem(#"{"task": "a", "args": [[[[1]]]]}"#)?.kind == .tooLarge)
        #expect(problem(#"{"task": "\"[[[[[[", }"#)?.kind == .malformed)
        #expect(problem(#"{"task": "a", "headers": {"a/b": 1}}"#)?.pointer == "/headers/a~1b")
    }

    @Test func parametersAreDecodedAndTyped() throws {
        let head = RequestHead(id: "", method: "GET", path: "", headers: [:], peer: nil)
        guard case .endpoint(let list, _) = Routes(Endpoints.all).match("HEAD", "/v1/tasks"),
            case .endpoint(let get, let path) = Routes(Endpoints.all).match("GET", "/v1/tasks/a%2Fb")
        else {
            Issue.record("no route")
            return
        }
        #expect(try get.values(path: path, query: "", head: head) == ["id": "a/b"])
        #expect(try list.values(path: [:], query: "limit=7&cursor=a+b", head: head) == ["limit": 7, "cursor": "a b"])
        for query: Substring in ["limit=0", "limit=x", "limit", "limit=1&limit=2", "=", "cursor=%"] {
            #expect(throws: Problem.self) { try list.values(path: [:], query: query, head: head) }
        }
    }

    @Test(arguments: [("wait=5", 5), ("respond-async, WAIT = \"7\"; x", 7), ("wait=99999999999999999999", 1_000_000)])
    func aWaitIsRead(_ header: String, _ seconds: Int) { #expect(Preference.wait(in: [header]) == .seconds(seconds)) }

    @Test(arguments: ["wait", "wait=0", "wait=-1", "wait=1.5", "await=3"])
    func otherPreferencesAreIgnored(_ header: String) { #expect(Preference.wait(in: [header]) == nil) }

    @Test func onlySafeHeadersAreCarriedOn() {
        #expect(TraceParent.isValid("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"))
        #expect(!TraceParent.isValid("00-00000000000000000000000000000000-b7ad6b7169203331-01"))
        #expect(!TraceParent.isValid("00-0af7"))
        #expect(RequestID.accepted("order-7") == "order-7")
        #expect(TaskID.isUnique(RequestID.accepted("two words")))
        #expect(HTTPDate.text(seconds: 784_111_777) == "Sun, 06 Nov 1994 08:49:37 GMT")
    }

    @Test(arguments: ["a", "ab", "abc", "ü?>~ ÿ"]) func aCursorKeepsItsPosition(_ position: String) throws {
        #expect(try Cursor.decode(Cursor.encode(position)) == position)
    }

    @Test func aFingerprintIgnoresOnlyTheOrderOfKeys() {
        let key = IdempotencyKey("k", body: ["a": [["x": 1, "y": 2]], "b": [1, 2]])
        #expect(key == IdempotencyKey("k", body: ["b": [1, 2], "a": [["y": 2, "x": 1]]]))
        #expect(key != IdempotencyKey("k", body: ["a": [["x": 1, "y": 2]], "b": [2, 1]]))
    }

    @Test func onlyGuardedIDsPayForTheGate() {
        let id = SendAttempt.makeTaskID()
        #expect(SendAttempt.guards(id) && TaskID.isUnique(id))
        #expect(![TaskID.make(), TaskID.named("a"), "8", ""].contains(where: SendAttempt.guards))
    }

    @Test func operationsHaveUniqueNamesAndDeclareTheirPathParameters() {
        #expect(Set(Endpoints.all.map(\.id)).count == Endpoints.all.count)
        for endpoint in Endpoints.all {
            let named = endpoint.path.split(separator: "/").filter { $0.hasPrefix("{") }.map(String.init)
            #expect(named == endpoint.parameters.filter { $0.location == .path }.map { "{\($0.name)}" })
        }
        let schemas = OpenAPI.document()["components"]?["schemas"]
        #expect(schemas?["TaskRequest"]?["additionalProperties"] == false)
        #expect(schemas?["Task"]?["type"] == "object" && schemas?["Task"]?["additionalProperties"] == nil)
    }
}
