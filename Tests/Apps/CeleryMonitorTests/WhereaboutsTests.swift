import Testing

@testable import CeleryMonitor
@testable import ChardMonitorModel

/// What `WhereaboutsRules` say of a task, by the traces of it.
@Suite struct WhereaboutsTests {
    static let now = 1_800_000_000.0

    static func record(_ state: String, _ change: (inout TaskRecord) -> Void = { _ in }) -> TaskRecord {
        var record = TaskRecord(id: "x", state: state, timestamp: now - 5)
        record.queue = "orders"
        change(&record)
        return record
    }

    static func queue(ready: Int = 0, held: Int = 0, consumers: Int = 1, paused: Bool = false) -> QueuePicture {
        var queue = QueuePicture(name: "orders", type: "classic")
        (queue.ready, queue.unacknowledged, queue.consumers, queue.isPaused) = (ready, held, consumers, paused)
        return queue
    }

    struct Case: Sendable, CustomTestStringConvertible {
        var name: String
        var change: @Sendable (inout TaskTraces) -> Void
        var verdict: String
        var testDescription: String { name }
    }

    static let cases: [Case] = [
        Case(name: "nobody knows it", change: { $0.record = nil }, verdict: "No record of it"),
        Case(
            name: "a silent worker may run it without events",
            change: { ($0.record, $0.silent) = (nil, ["solo@a"]) },
            verdict: "No record of it was found. solo@a does not reply and may be running it. Otherwise it was never"
        ),
        Case(
            name: "a silent worker may have taken it",
            change: { ($0.queue, $0.silent) = (queue(), ["solo@a"]) },
            verdict: "Queue orders has no waiting messages. solo@a does not reply and may be running it."
        ),
        Case(name: "it has ended", change: { $0.stored = "SUCCESS" }, verdict: "It has finished: SUCCESS."),
        Case(name: "it runs", change: { $0.holders = ["w@a": "active"] }, verdict: "It is running on w@a."),
        Case(
            name: "it runs here and waits there",
            change: { $0.holders = ["w@a": "reserved", "w@b": "active"] },
            verdict: "It is running on w@b."
        ),
        Case(name: "it is fetched", change: { $0.holders = ["w@a": "reserved"] }, verdict: "It is reserved by w@a"),
        Case(
            name: "a worker holds it for its time",
            change: { $0.holders = ["w@a": "scheduled"] },
            verdict: "It is scheduled on w@a and waiting for its ETA"
        ),
        Case(
            name: "it waits for others",
            change: {
                $0.queue = queue()
                $0.parked = 3
            },
            verdict: "It is probably parked by a pause or a limit. Queue orders has 3 parked tasks."
        ),
        Case(name: "it is revoked", change: { $0.isRevoked = true }, verdict: "It is revoked"),
        Case(
            name: "a worker has put it off",
            change: {
                $0.holders = ["w@a": "scheduled"]
                $0.isPutOff = true
            },
            verdict: "It is waiting in the broker for its ETA"
        ),
        Case(
            name: "its time has not come",
            change: { $0.record?.eta = "2099-01-01T00:00:00+00:00" },
            verdict: "It is waiting in the broker for its ETA, 2099-01-01"
        ),
        Case(
            name: "nobody is there when its time comes",
            change: {
                $0.record?.eta = "2027-01-15T09:00:00+00:00"
                $0.queue = queue(consumers: 0)
            },
            verdict: "It is waiting in the broker for its ETA, 09:00:00 UTC, in 1 h, but queue orders has no consumer."
        ),
        Case(name: "it failed before", change: { $0.record?.state = "RETRY" }, verdict: "It failed and is waiting"),
        Case(
            name: "it could not be run",
            change: { $0.deadReason = "unknown-task: no such task" },
            verdict: "It was dead-lettered from queue orders: unknown-task"
        ),
        Case(name: "it waits", change: { _ in }, verdict: "It is probably waiting in queue orders."),
        Case(
            name: "its queue is paused",
            change: { $0.queue = queue(ready: 2, consumers: 0, paused: true) },
            verdict: "It is probably in queue orders, which is paused."
        ),
        Case(
            name: "nobody consumes its queue",
            change: { $0.queue = queue(ready: 2, consumers: 0) },
            verdict: "It is probably in queue orders, which has no consumer."
        ),
        Case(
            name: "it is nowhere",
            change: { $0.queue = queue() },
            verdict: "Its outcome is unknown. It is not on any worker, and queue orders is empty."
        ),
        Case(
            name: "a worker is silent",
            change: { $0.queue = queue(held: 3) },
            verdict: "It is probably on a worker that did not reply"
        ),
        Case(
            name: "its queue is not there",
            change: { $0.queue = nil },
            verdict: "It is probably in queue orders, which the broker does not list."
        ),
    ]

    @Test(arguments: cases) func theVerdictSaysWhatIsCertainFirst(_ one: Case) {
        var traces = TaskTraces(now: Self.now, record: Self.record("PENDING"))
        traces.queueName = "orders"
        traces.queue = Self.queue(ready: 12, consumers: 2)
        traces.workers = 3
        one.change(&traces)
        let found = WhereaboutsRules.judge(traces)
        #expect(found.verdict.hasPrefix(one.verdict), "said: \(found.verdict)")
    }

    @Test func whatCanNotBeKnownIsNotGuessed() {
        var traces = TaskTraces(now: Self.now, record: Self.record("PENDING"))
        traces.queueName = "orders"
        traces.queue = Self.queue(ready: 12, held: 4, consumers: 2)
        traces.workers = 3
        traces.deadSeen = 0
        let evidence = WhereaboutsRules.judge(traces).evidence
        #expect(
            evidence == [
                .init(source: "events", text: "PENDING, 5 s ago"),
                .init(source: "result store", text: "has no result"),
                .init(source: "workers", text: "not found on 3 workers"),
                .init(
                    source: "queue orders",
                    text: "12 messages ready, ahead of or behind this task; 4 unacknowledged; 2 consumers"
                ),
                .init(source: "dead letters", text: "none"),
            ]
        )
    }

    @Test func sourcesThatCanNotBeAskedAreNamed() {
        var traces = TaskTraces(now: Self.now, record: nil)
        traces.resultProblem = "refused"
        traces.workersProblem = "timed out"
        let texts = WhereaboutsRules.judge(traces).evidence.map(\.text)
        #expect(texts.contains("query failed: refused") && texts.contains("query failed: timed out"))
    }
}
