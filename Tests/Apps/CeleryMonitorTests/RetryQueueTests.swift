import CeleryProtocol
import ChardHistory
import ChardTestHistory
import OrderedCollections
import Testing

@testable import CeleryMonitor
@testable import ChardMonitorModel

/// The queue and the options of a retry.
@Suite struct RetryQueueTests {
    private static func queue(
        _ change: (inout TaskRecord) -> Void = { _ in },
        stored: String? = nil,
        route: String? = nil,
        consumed: [String] = ["mail", "reports"],
        queues: [String] = ["celery", "mail", "reports"]
    ) -> RetryQueue {
        var task = TaskRecord(id: "x", state: "FAILURE", timestamp: 1)
        task.worker = "w@a"
        change(&task)
        let served = consumed.map { RetryQueue.Consumed(name: $0, routingKey: "\($0).key") }
        let all = ["w@a": served, "w@b": [RetryQueue.Consumed(name: "other", routingKey: nil)]]
        return RetryQueue(task, storedKey: stored, route: route, consumed: all, queues: queues)
    }

    @Test func whatAnEventToldCounts() {
        let told = Self.queue(
            {
                $0.queue = "gone"
                $0.isQueueTold = true
            },
            route: "mail"
        )
        #expect(told == .known("gone"))
        #expect(
            Self.queue(
                {
                    $0.queue = "mail"
                    $0.sent = 1
                },
                route: "reports"
            ) == .known("mail")
        )
    }

    @Test func aStoredKeyNamesTheQueueThatItLeadsTo() {
        #expect(Self.queue(stored: "mail") == .known("mail"))
        #expect(Self.queue(stored: "mail.key") == .known("mail"))
        #expect(Self.queue(stored: "celery") == .known("celery"), "nobody serves it now, and it is there")
    }

    @Test func theOnlyQueueOfItsWorkerIsIts() {
        #expect(Self.queue(route: "reports", consumed: ["mail"]) == .known("mail"))
    }

    @Test func whereNothingTellsSomebodyHasToChoose() throws {
        let unknown = Self.queue({ $0.queue = "mail" }, stored: "nowhere", route: "mail")
        #expect(unknown == .unknown(guess: "mail", choices: ["mail", "reports"]))
        #expect(throws: PageError.self) { try unknown.name(nil) }
        #expect(try unknown.name(RetryQueue.Choice("*")) == "mail")
        #expect(try unknown.name(RetryQueue.Choice("reports")) == "reports")
        let unserved = Self.queue(route: "celery")
        #expect(unserved == .unknown(guess: nil, choices: ["mail", "reports"]))
        #expect(throws: PageError.self) { try unserved.name(.routes) }
        #expect(try RetryQueue.known("mail").name(.named("reports")) == "mail")
    }

    @Test func argumentsComeNeitherFromEventsNorFromADamagedResult() async throws {
        let history = try Fixture.history()
        let fields: CeleryMap = ["name": "n", "args": "('5678',)", "kwargs": "{}"]
        try await history.add([Fixture.event("received", "a", fields)], now: Fixture.now)
        let task = try #require(try await history.task("a"))
        let error = #expect(throws: PageError.self) { try TaskRepetition(task, stored: nil) }
        #expect(error?.text.contains("result_extended") == true)
        #expect(try TaskRepetition(task, stored: .withArguments(["1234-5678"])).arguments?.args == ["1234-5678"])
        #expect(throws: PageError.self) { try TaskRepetition(task, stored: .withArguments([["\u{FFFD}"]])) }
    }
}
