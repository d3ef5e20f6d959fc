import CeleryProtocol
import Foundation
import Testing

@testable import ChardBeat
@testable import ChardConfig
@testable import ChardSettings

struct IntervalGridTests {
    private let store = MemoryBeatStore()

    private func time(_ text: String) throws -> Timestamp { try #require(Timestamp(iso: "2026-\(text)")) }

    private func entry(_ definition: String) throws -> BeatEntry {
        try BeatEntry("e", definition: "{task: t, \(definition)}", in: .gmt)
    }

    private func start(_ entry: BeatEntry, at text: String) async throws {
        try await store.noteGrid(of: entry, last: time(text), now: time(text))
    }

    private func expect(_ entry: BeatEntry, after text: String, _ expected: [String]) async throws {
        let grids = try await store.grids(of: entry)
        var last = try time(text)
        for text in expected {
            last = try #require(entry.pastTime(after: last, on: grids))
            #expect(try last == time(text))
        }
    }

    @Test func aNewStartKeepsPastTimes() async throws {
        let daily = try entry("schedule: 1d")
        try await start(daily, at: "12-02T04:00")
        try await start(daily, at: "12-03T04:00")
        #expect(store.allGrids(of: "e").count == 1)
        try await start(entry("schedule: 1h"), at: "12-03T07:00")
        try await start(daily, at: "12-03T09:00")
        try await expect(daily, after: "12-01", ["12-01T04:00", "12-02T04:00", "12-03T04:00", "12-04T09:00"])
    }

    @Test func timesDoNotDependOnThePeriod() async throws {
        let relative = try entry("schedule: 2d, relative: true, timezone: Europe/Berlin")
        try await start(relative, at: "10-28T12:00")
        for from in ["10-22T12:00", "10-23T12:00"] {
            try await expect(relative, after: from, ["10-24T00:00+02:00", "10-26T00:00+01:00", "10-28T00:00+01:00"])
        }
        let late = try entry("schedule: 1d, start_time: '2026-12-02T06:00'")
        try await start(late, at: "11-20T12:00")
        try await expect(late, after: "11-01", ["12-02T06:00", "12-03T06:00"])
    }
}
