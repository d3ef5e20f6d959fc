import Foundation
import Testing

@testable import CeleryMonitor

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
}
