import CeleryProtocol
import ChardMonitorModel
import ChardTestHistory
import Foundation
import OrderedCollections
import Testing

@testable import CeleryMonitor
@testable import ChardHistory

/// What autoscalers tell, and what is kept of it.
@Suite struct ScalingTests {
    /// Samples are chosen by how long ago something was, so these tests live now.
    private static let now = Fixture.minute

    static func decision(at time: Double, _ fields: CeleryMap = [:]) -> CeleryMap {
        let event: CeleryMap = [
            "type": "autoscaler-decision", "hostname": "autoscaler@a", "timestamp": .double(time),
            "service": "chard_inference", "from": 2, "to": 4, "rule": "queue_length", "reason": "240 messages wait",
            "applied": true, "dry_run": false, "error": .null, "metrics": ["queue_length": 240],
        ]
        return event.merging(fields) { $1 }
    }

    @Test func aStatusIsKeptOverARestart() async throws {
        try await Fixture.withFolder { folder in
            let path = "\(folder)/history.sqlite"
            let first = try Fixture.history(path)
            try await first.add([Fixture.status(3), Fixture.status(0, leader: false, by: "autoscaler@b")], now: Self.now)
            try await first.add([Self.decision(at: Self.now - 5)], now: Self.now)
            first.resign()
            let again = try Fixture.history(path)
            let found = try await again.autoscalers(now: Self.now + 1)
            #expect(found.map(\.name) == ["autoscaler@a", "autoscaler@b"])
            let service = try #require(found.first?.services.first)
            #expect(service.name == "chard_inference" && service.queues == ["inference"] && service.running == 2)
            #expect((service.minimum, service.maximum, service.replicas, service.wanted) == (1, 5, 3, 4))
            #expect(service.metrics == ["queue_length": 240, "cpu": 71] && service.cooldown == 42.5)
            #expect(
                found[0].services.count == 1 && found[0].isAlive(at: Self.now + 39)
                    && !found[0].isAlive(at: Self.now + 41)
            )
            let decision = try #require(try await again.decisions(DecisionFilter(), limit: 10).first)
            #expect((decision.from, decision.to, decision.rule) == (2, 4, "queue_length"))
            #expect(decision.isApplied && decision.error == nil && decision.metrics == ["queue_length": 240])
        }
    }

    @Test func whatIsToldTwiceCountsOnce() async throws {
        let history = try Fixture.history()
        let events = (0..<5).map { Self.decision(at: Self.now - Double($0), ["service": .string("s\($0 % 2)")]) }
        for _ in 0..<2 { try await history.add(events, now: Self.now) }
        #expect(
            try await history.decisions(DecisionFilter(), limit: 10).map(\.time)
                == (0..<5).map { Self.now - Double($0) }
        )
        let filter = DecisionFilter(service: "s1", before: Self.now - 1)
        #expect(try await history.decisions(filter, limit: 10).map(\.time) == [Self.now - 3])
        #expect(try await history.decisions(DecisionFilter(since: Self.now - 1), limit: 10).count == 2)
    }

    @Test func replicasOverTimeAreThoseOfTheLeader() async throws {
        let history = try Fixture.history()
        for (second, replicas) in [(0, 1), (10, 2), (70, 5)] {
            let time = Self.now - 600 + Double(second)
            try await history.add([Fixture.status(replicas, at: time)], now: time)
            try await history.add([Fixture.status(9, leader: false, by: "autoscaler@b", at: time)], now: time)
        }
        for (step, wanted) in [(5.0, [1, 2, 5]), (60.0, [2, 5])] {
            let found = try await history.replicas(from: Self.now - 600, to: Self.now, step: step)
            #expect(found.map(\.replicas) == wanted, "\(step): the newest of each span")
            #expect(found.allSatisfy { $0.waiting == 240 && $0.maximum == 5 })
        }
    }

    @Test func oldOnesAreTakenAway() async throws {
        let history = try Fixture.history { ($0.maxAge, $0.forgetWorkersAfter) = (.seconds(1000), .seconds(100)) }
        try await history.add(
            [Fixture.status(1), Self.decision(at: Self.now), Self.decision(at: Self.now - 900)],
            now: Self.now
        )
        _ = try await history.prune(now: Self.now + 150)
        #expect(try await history.autoscalers(now: Self.now).isEmpty)
        #expect(try await history.decisions(DecisionFilter(), limit: 10).map(\.time) == [Self.now])
        _ = try await history.prune(now: Self.now + 40 * 86_400)
        #expect(try await history.replicas(from: Self.now - 600, to: Self.now + 600, step: 60).isEmpty)
    }

    @Test func foreignValuesHarmNothing() async throws {
        let history = try Fixture.history()
        let hostile: CeleryMap = [
            "from": .int(.min), "to": .double(.infinity), "rule": 7, "reason": "\0<script>",
            "metrics": ["x": .double(.nan)],
        ]
        var status = Fixture.status(1)
        status["services"] = [
            ["service": "s", "max": .double(1e300), "replicas": -1, "cooldown": .double(.nan)], ["service": ""],
        ]
        status["interval"] = "often"
        try await history.add(
            [status, Self.decision(at: .infinity, hostile), ["type": "autoscaler-status"]],
            now: Self.now
        )
        let decision = try #require(try await history.decisions(DecisionFilter(), limit: 0).first)
        #expect((decision.time, decision.from, decision.to, decision.rule) == (Self.now, 0, 0, ""))
        #expect(decision.metrics.isEmpty)
        let service = try #require(try await history.autoscalers(now: Self.now).first?.services.first)
        #expect((service.maximum, service.replicas, service.cooldown) == (0, 0, 0))
        #expect(ScaledServiceRow(service, query: "").isFull == false)
    }

    @Test func measuresAreWrittenForPeople() {
        let measures = ScaledServiceRow.measures([
            "cpu": 71.5, "queue_length": 12_345, "oldest_message": 0.25, "gpu_load": 0.333, "arrival_rate": 12,
        ])
        #expect(measures.map(\.measureName) == ["waiting", "oldest", "arriving", "CPU", "gpu load"])
        #expect(measures.map(\.measureValue) == ["12,345", "250 ms", "12/s", "72 %", "0.33"])
    }
}
