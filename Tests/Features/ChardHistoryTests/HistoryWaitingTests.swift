import CeleryProtocol
import ChardTestHistory
import OrderedCollections
import Testing

@testable import ChardHistory
@testable import ChardMonitorModel

/// When the time in the broker is known, and when it must stay unknown.
struct HistoryWaitingTests {
    /// An event, and by how many seconds its sender's clock is ahead.
    private struct Step {
        var type: String
        var time: Double
        var drift: Double
        var fields: CeleryMap

        init(_ type: String, _ time: Double, drift: Double = 0, _ fields: CeleryMap = [:]) {
            self.type = type
            self.time = time
            self.drift = drift
            self.fields = fields
        }
    }

    /// The record's waiting time with the broker, and how many the series have counted.
    private func waited(_ steps: Step...) async throws -> (last: Double?, runs: Int) {
        let history = try Fixture.history()
        for step in steps {
            var fields = step.fields
            fields["name"] = "n"
            let time = Fixture.now + step.time
            try await history.add([Fixture.event(step.type, "a", at: time + step.drift, fields)], now: time)
        }
        let totals = try await history.totals(ofName: "n", from: Fixture.now - 3600)
        return (try await history.task("a")?.queueTime, totals.bucket.queueTimeRuns)
    }

    @Test func theWorkerOrTheProducerReportsIt() async throws {
        #expect(try await waited(Step("received", 600), Step("started", 601)) == (nil, 0))
        #expect(try await waited(Step("received", 600), Step("started", 601, ["queue_time": 7.0])) == (7, 1))
        #expect(try await waited(Step("sent", 0), Step("received", 600), Step("started", 601)) == (601, 1))
    }

    @Test func aLateEventOfTheProducerCountsOnce() async throws {
        #expect(try await waited(Step("received", 2), Step("started", 3), Step("sent", 0)) == (3, 1))
        #expect(
            try await waited(Step("received", 2), Step("started", 3, ["queue_time": 2.5]), Step("sent", 0)) == (2.5, 1)
        )
    }

    @Test func theTimeUntilAnETAIsNoWaiting() async throws {
        let eta: CeleryMap = ["eta": .string(Format.time(Fixture.now + 500).iso)]
        #expect(try await waited(Step("sent", 0, eta), Step("received", 1, eta), Step("started", 502)) == (2, 1))
    }

    @Test func eachAttemptNeedsItsOwnSending() async throws {
        let sent = Step("sent", 0)
        let received = Step("received", 1)
        let started = Step("started", 2)
        let retry = Step("sent", 2.5, ["retries": 1])
        let again = Step("received", 60, ["retries": 1])
        #expect(try await waited(sent, received, started, retry, again, Step("started", 61)) == (58.5, 2))
        #expect(try await waited(sent, received, started, again, Step("started", 61)) == (nil, 1))
        // The retry's event overtakes the start of the first attempt.
        #expect(try await waited(sent, received, retry, started, again, Step("started", 61)) == (58.5, 1))
        // The same message is delivered again.
        #expect(try await waited(sent, received, started, Step("received", 60), Step("started", 61)) == (nil, 1))
    }

    @Test(arguments: [(-300.0, 0.0), (300, 0), (0, 300), (0, -300), (10, 0)])
    func clocksThatDisagreeAreNotCompared(producer: Double, worker: Double) async throws {
        let received = Step("received", 1, drift: worker)
        let started = Step("started", 2, drift: worker)
        #expect(try await waited(Step("sent", 0, drift: producer), received, started) == (nil, 0))
    }
}
