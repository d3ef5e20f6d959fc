import CeleryProtocol
import CeleryWorker
import ChardAMQP
import ChardRabbitMQ
import ChardTestHistory
import OrderedCollections
import Testing

@testable import ChardDeadLetters
@testable import ChardMonitorModel

/// How dead letters are read, grouped, made ready for another run, and edited.
@Suite struct DeadLetterTests {
    @Test func chardsHeadersAreRead() throws {
        let letter = try Fixture.deadLetter(Fixture.deadHeaders)
        #expect(letter.source == "orders.eu" && letter.reason == "rejected" && letter.worker == "w@a")
        #expect(letter.taskID == "abc" && letter.task == "tasks.add" && letter.retries == 2)
        #expect(letter.time == 1_795_291_200 && letter.exceptionType == "ValueError")
        #expect(letter.arguments?.args == [1] && letter.firstLine == "ValueError('no 12')")
    }

    @Test func theBrokersHeadersAreRead() throws {
        let death: CeleryValue = [
            "reason": "delivery_limit", "queue": "orders", "count": 1, "time": .datetime("2026-11-21T20:00:00+00:00"),
        ]
        let letter = try Fixture.deadLetter(["task": "t", "id": "i", "x-death": [death]], queue: "dlq")
        #expect(letter.source == "orders" && letter.reason == "delivery_limit")
        #expect(letter.error == "It exceeded the queue's delivery limit.")
    }

    @Test func whatCanNotBeReadIsShownAllTheSame() {
        let broken = Fixture.deadLetter([0xFF, 0xFF, 3], [0, 1, 2])
        #expect(broken.source == "orders" && broken.reason == "unknown" && broken.task == nil)
        #expect(broken.arguments == nil && broken.argumentsProblem != nil && broken.body == [0, 1, 2])
        let empty = Fixture.deadLetter([], [])
        #expect(empty.size == 0 && empty.argumentsProblem != nil)
    }

    @Test func theKeyStaysTheSameWhenTheBrokerCounts() throws {
        let one = try Fixture.deadLetter(Fixture.deadHeaders)
        var counted = Fixture.deadHeaders
        counted["x-delivery-count"] = 3
        #expect(try Fixture.deadLetter(counted).key == one.key)
        #expect(try Fixture.deadLetter(Fixture.deadHeaders, body: "[[2], {}, {}]").key != one.key)
    }

    @Test(arguments: [
        ("KeyError('a1b2c3d4e5f6')", "KeyError('#')"),
        ("user 17 of 3f2b8c1a-0000-4000-8000-1234567890ab", "user # of #"),
        ("no connection to db-01.example", "no connection to #.example"),
        ("plain words stay", "plain words stay"), ("", ""),
    ]) func whatDiffersFromMessageToMessageIsLeftOut(_ line: String, _ expected: String) {
        #expect(DeadMessage.normalized(line) == expected)
    }

    @Test func groupsAreByCauseTheLargestFirst() throws {
        func letter(_ task: String, _ error: String) throws -> DeadMessage {
            var headers = Fixture.deadHeaders
            headers["task"] = .string(task)
            headers["x-chard-error"] = .string(error)
            return try Fixture.deadLetter(headers)
        }
        let groups = DeadGroup.groups([
            try letter("a", "KeyError: 1"), try letter("b", "KeyError: 1"), try letter("b", "KeyError: 2"),
        ])
        #expect(groups.map(\.task) == ["b", "a"] && groups.map(\.count) == [2, 1])
    }

    @Test func whatWasSaidIsShownWithoutSecretsAndTheGroupIsTheSame() throws {
        var headers = Fixture.deadHeaders
        headers["x-chard-error"] = "LoginError({'password': 'hunter2'})"
        let letter = try Fixture.deadLetter(headers)
        let shown = letter.redacted(Redaction(Redaction.usualSecrets))
        #expect(shown.error == "LoginError({'password': '***'})" && shown.firstLine == shown.error)
        let group = try #require(DeadGroup.groups([shown]).first)
        #expect(group.line == shown.error)
        let order = DeadOrder(queue: "q", selection: .group(group.fingerprint), deed: .drop, who: "ada")
        #expect(order.selects(letter), "who drops the group drops what is in the queue")
    }

    @Test func nothingOfItsDeathGoesAlongWhenItIsRequeued() {
        var headers = Fixture.deadHeaders
        headers["x-death"] = [["queue": "orders"]]
        headers["x-first-death-queue"] = "orders"
        headers["x-last-death-reason"] = "rejected"
        headers["x-delivery-count"] = 4
        headers["x-chard-requeues"] = 1
        headers["mine"] = "stays"
        let kept = DeadHeaders.forRequeue(headers)
        #expect(Set(kept.keys) == ["lang", "task", "id", "retries", "mine", "x-chard-requeues"])
        #expect(kept["x-chard-requeues"] == 2)
        #expect(DeadHeaders.forRequeue(["x-chard-requeues": .int(.max)])["x-chard-requeues"] == 1_000_001)
    }

    @Test func anEditKeepsWhatJSONHasNoFormFor() throws {
        var headers = Fixture.deadHeaders
        headers["blob"] = .bytes([255, 0])
        headers["argsrepr"] = "(1,)"
        let letter = try Fixture.deadLetter(headers)
        #expect(DeadEdit.objection(to: letter) == nil)
        #expect(!DeadEdit.headersText(letter).contains("blob") && !DeadEdit.headersText(letter).contains("x-chard"))
        let edit = try DeadEdit(headers: #"{"task": "new.name", "id": "abc"}"#, body: "[[2], {}]", of: letter)
        #expect(edit.headers["blob"] == .bytes([255, 0]) && edit.headers["task"] == "new.name")
        #expect(edit.headers["argsrepr"] == nil && edit.headers["retries"] == nil)
    }

    @Test(arguments: [
        ("[]", "[[1], {}, {}]", "not a JSON object"), ("{", "[[1], {}, {}]", "not a JSON object"),
        ("{\"task\": \"t\"}", "[1", "not JSON"), ("{\"task\": \"t\"}", "[[1]]", "[[1], {}, {}]"),
        ("{\"task\": \"t\"}", "[{}, []]", "[[1], {}, {}]"),
    ]) func anEditThatIsNoTaskIsRefused(_ headers: String, _ body: String, _ why: String) throws {
        let letter = try Fixture.deadLetter(Fixture.deadHeaders)
        do {
            _ = try DeadEdit(headers: headers, body: body, of: letter)
            Issue.record("it was accepted")
        } catch {
            guard case .badRequest(let text) = error else {
                Issue.record("\(error)")
                return
            }
            #expect(text.contains(why) && text.contains("cannot requeue"))
        }
    }

    @Test func whatIsNotPlainJSONCanNotBeEdited() throws {
        #expect(
            DeadEdit.objection(to: try Fixture.deadLetter(Fixture.deadHeaders, body: "\u{80}", contentType: "application/data")) != nil
        )
        var compressed = Fixture.deadHeaders
        compressed["compression"] = "application/x-gzip"
        #expect(DeadEdit.objection(to: try Fixture.deadLetter(compressed)) == "Its body is compressed.")
    }

    @Test func theDeliveryLimitIsThatOfTheQueueOrOfTheBroker() {
        var queue = QueuePicture(name: "q.dead", type: "quorum")
        #expect(queue.deliveryLimit(brokerVersion: .init(3, 13)) == nil)
        #expect(queue.deliveryLimit(brokerVersion: .init(4, 1)) == 20)
        #expect(queue.deliveryLimit(brokerVersion: nil) == 20)
        queue.effectivePolicy = [.init(name: "delivery-limit", value: "7")]
        queue.arguments = [.init(name: "x-delivery-limit", value: "5")]
        #expect(queue.deliveryLimit(brokerVersion: .init(3, 13)) == 5)
        queue.effectivePolicy = []
        queue.arguments = [.init(name: "x-delivery-limit", value: "-1")]
        #expect(queue.deliveryLimit(brokerVersion: .init(4, 1)) == nil)
        queue.type = "classic"
        #expect(queue.deliveryLimit(brokerVersion: .init(4, 1)) == nil)
    }
}
