import CeleryProtocol
import ChardTestHistory
import Foundation
import OrderedCollections
import Testing

@testable import CeleryMonitor

struct AutoscalerPageTests {
    private static let refusal = "the engine refused: no such service"

    private let site: OfflineMonitor
    private let now = Date().timeIntervalSince1970

    init() async throws { site = try await OfflineMonitor() }

    private func service(
        _ name: String,
        _ replicas: Int,
        of range: ClosedRange<Int>,
        _ more: CeleryMap = [:]
    )
        -> CeleryValue
    {
        let rules: CeleryValue = [
            "queue_length": ["target": 100, "up": 200, "down": 50], "cpu": ["target": 70, "up": 80, "down": 30],
            "memory": ["up": 80], "oldest_message": ["up": 0.1], "cooldown": ["up": 60, "down": 300],
        ]
        let fields: CeleryMap = [
            "service": .string(name), "min": .int(range.lowerBound), "max": .int(range.upperBound),
            "replicas": .int(replicas), "running": .int(replicas), "wanted": .int(replicas), "rules": rules,
        ]
        return .map(fields.merging(more) { $1 })
    }

    private func status(_ services: [CeleryValue], ago: Double = 0) -> CeleryMap {
        var status = Fixture.status(0, by: "autoscaler@one", at: now - ago)
        status["services"] = .array(services)
        return status
    }

    /// One service is at its maximum, and the other is growing.
    private func hearStatus() async throws {
        let metrics: CeleryValue = [
            "queue_length": 240, "cpu": 71.0, "memory": 64.2, "oldest_message": 3.2, "arrival_rate": 18.2,
        ]
        let inference = service("inference", 6, of: 3...6, ["running": 5, "cooldown": 42, "metrics": metrics])
        try await site.hear([
            Fixture.status(0, leader: false, by: "autoscaler@two", at: now),
            status([inference, service("training", 1, of: 0...2, ["wanted": 2])]),
            ScalingTests.decision(at: now - 900, ["service": "inference", "from": 3, "to": 6]),
            ScalingTests.decision(
                at: now - 300,
                ["service": "training", "from": 1, "to": 2, "applied": false, "error": .string(Self.refusal)]
            ),
            ScalingTests.decision(at: now - 60, ["service": "inference", "from": 6, "to": 5, "applied": false]),
        ])
    }

    @Test func theLeaderAndTheTotalsAreShown() async throws {
        try await hearStatus()
        let page = try await site.show(AutoscalerPage.self)
        #expect(try page.first("header").text.contains("The leader is autoscaler@one"))
        #expect(page.figures == ["Replicas": "7", "At maximum": "1", "Changes": "1", "Failed": "1"])
        let scalers = try page.section("Autoscalers").rows.map { Array($0.prefix(2)) }
        #expect(scalers == [["autoscaler@one", "leader"], ["autoscaler@two", "standby"]])
    }

    @Test func eachServiceHasItsReplicasMetricsAndRules() async throws {
        try await hearStatus()
        let page = try await site.show(AutoscalerPage.self)
        let services = try page.section("Services").rows
        try #require(services.map { $0[1] } == ["6 5 running", "1 2 desired"])
        #expect(services[0][2].contains("at max"))
        #expect(services[0][3] == "waiting 240 oldest 3.2 s arriving 18.2/s CPU 71 % memory 64 %")
        #expect(services[0][5] == "42 s left")
        let rules = [
            "inference", "waiting > 200 or oldest > 100 ms or CPU > 80 % or memory > 80 %",
            "waiting < 50 and CPU < 30 %", "1 min up, 5 min down",
        ]
        #expect(try page.section("Rules").rows.first == rules)
    }

    @Test func decisionsAreListedNewestFirstAndByService() async throws {
        try await hearStatus()
        let page = try await site.show(AutoscalerPage.self)
        let decisions = try page.section("Decisions").rows
        let outcomes: [String] = decisions.map { "\($0[0]) \($0[2]) \($0[3])" }
        try #require(outcomes == ["inference 6 → 5 refused", "training 1 → 2 failed", "inference 3 → 6 done"])
        #expect(decisions[1][5].contains(Self.refusal))
        let link = try page.section("Services").first("a", with: ">training<").values(of: "href")[0]
        let chosen = try await site.show(AutoscalerPage.self, query: link).section("Decisions for training")
        #expect(chosen.rows.map(\.first) == ["training"])
    }

    @Test func theChartHasTheReplicasOfTheLastHour() async throws {
        struct Chart: Decodable {
            struct Series: Decodable {
                var name: String
                var values: [Double?]
            }
            var series: [Series]
        }
        try await site.hear(
            stride(from: 3500, to: 0, by: -30).map { ago in
                let services = [service("inference", 3 + ago / 1000, of: 3...6), service("training", 1, of: 0...2)]
                return status(services, ago: Double(ago))
            }
        )
        let json = try #require(try await site.show(AutoscalerPage.self).values(of: "data-chart").first)
        let series = try JSONDecoder().decode(Chart.self, from: Data(json.utf8)).series
        try #require(series.map(\.name) == ["inference", "training"])
        let values = series[0].values.compactMap { $0 }
        #expect(values.count > 50)
        #expect(Set(values) == [3, 4, 5, 6])
    }
}
