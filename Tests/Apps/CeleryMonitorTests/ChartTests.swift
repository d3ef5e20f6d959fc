import ChardTestHistory
import Foundation
import Testing

@testable import CeleryMonitor
@testable import ChardHistory

struct ChartTests {
    @Test(arguments: [(0.0, 10.0, 6), (120, 10, 13), (900, 20, 46), (3000, 60, 51), (86_400, 60, 60)])
    func theWindowFitsTheAgeOfTheHistory(age: Double, step: Double, points: Int) {
        let window = ChartWindow(.hour, since: Fixture.now - age, now: Fixture.now)
        #expect(window.step == step && window.times.count == points)
    }

    @Test(arguments: TimeRange.allCases)
    func anOldHistoryFillsTheRange(range: TimeRange) {
        let window = ChartWindow(range, since: 0, now: Fixture.now)
        let (from, to) = range.bounds(now: Fixture.now)
        #expect(window.from == from && window.to == to && window.step == range.step)
    }

    @Test func chartsSideBySideKeepTheSameTimes() {
        let series = ChartModel.Series(name: "a", color: "series-1", values: Array(repeating: nil, count: 7) + [1])
        let chart = ChartModel("A", kind: .line, times: (0..<8).map(Double.init), series: [series])
        #expect(chart.chartJSON.contains("[0,1,2,3,4,5,6,7]"))
    }

    @Test func ratesUseTheTimeThatEachBucketCovers() {
        // A worker's counts come in minutes, whatever step was asked for. Half of the second minute has passed.
        let buckets = [SeriesBucket(time: 0, succeeded: 120), SeriesBucket(time: 60, succeeded: 60)]
        #expect(ChartModel.throughput(buckets, step: 20, .quarter, since: 0, now: 90).chartJSON.contains("[2,2]"))
    }

    @Test func theRestIsNamedInTheSingular() {
        let samples = (0..<6).map { (name: "q\($0)", time: 0.0, value: Double(9 - $0)) }
        let chart = ChartModel.highest("A", note: "", kind: .line, samples, times: [0], step: 10)
        #expect(chart.columns.last == "1 other")
    }

    @Test func whatWasBeforeTheFirstEventIsUnknownNotNothing() async throws {
        let now = (Date().timeIntervalSince1970 / 3600).rounded(.down) * 3600
        let history = try Fixture.history()
        #expect(try await history.listenedSince() == nil)
        for time in [now - 600, now - 300] { try await history.listened(until: time) }
        let since = try await history.listenedSince()
        #expect(since == now - 600)
        let buckets = try await history.series(from: now - 1200, to: now, step: 300)
        let chart = ChartModel.throughput(buckets, step: 300, TimeRange.hour, since: since)
        #expect(chart.chartJSON.contains("[null,null,0,0]"))
        // A worker's clock may report an earlier time.
        try await history.add(Fixture.run("early", "n", at: now - 1000), now: now - 990)
        let more = try await history.series(from: now - 1200, to: now, step: 300)
        #expect(ChartModel.throughput(more, step: 300, .hour, since: since).chartJSON.contains("[0.003333,null,0,0]"))
        // A history from a version that did not record it.
        try await history.add(Fixture.run("old", "n", at: now - 7200), now: now - 7190)
        #expect(try await history.listenedSince() == now - 7200)
    }

    @Test func sparklinesAreEscapedAndHaveGaps() {
        let svg = Sparkline.svg([1, nil, .nan, 3, 2], label: "<script>")
        #expect(!svg.contains("<script>") && svg.components(separatedBy: "spark-line").count == 3)
        let empty = Sparkline.svg([] as [Double?], label: "")
        #expect(empty.hasSuffix("</svg>"))
    }
}
