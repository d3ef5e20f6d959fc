import CeleryProtocol
import Foundation
import Testing

@testable import ChardBeat
@testable import ChardConfig
@testable import ChardSettings

@Suite("Importing schedules")
struct ForeignScheduleTests {
    private static let interval =
        #"{"model": "django_celery_beat.intervalschedule", "pk": 1, "fields": {"every": 30, "period": "days"}}"#

    private func task(_ fields: String) -> String {
        #"{"model": "django_celery_beat.periodictask", "pk": 1, "fields": "#
            + #"{"name": "né", "task": "t", "interval": 1, "date_changed": "2020-01-05T00:00:00Z"\#(fields)}}"#
    }

    @Test func aCrontabFieldThatIsNullMeansEvery() {
        #expect(ForeignSchedule.crontab(["minute": 5, "hour": .null]) == ["crontab": "5 * * * *"])
    }

    private func django(_ fields: String) throws -> ForeignSchedule {
        try ForeignSchedule.all(django: Array("[\(Self.interval), \(task(fields))]".utf8))[0]
    }

    private func entry(_ schedule: ForeignSchedule) throws -> BeatEntry {
        try BeatEntry("e", definition: LiveEntry(since: nil, schedule.definition.get()).definition, in: .gmt)
    }

    @Test func aDumpIsReadHoweverItWasSaved() throws {
        let text = "[\(Self.interval),\r\n\(task(""))]\r\n"
        let files = [
            Array("\u{feff}\(text)".utf8), Array("\u{feff}\(text)".data(using: .utf16LittleEndian)!),
            Array(text.data(using: .utf16BigEndian)!), Array("\(Self.interval)\n\(task(""))\n".utf8),
        ]
        for file in files { #expect(try ForeignSchedule.all(django: file).map(\.name) == ["né"]) }
        for file in ["", "[", "- model: x", "[1]"] {
            #expect(throws: ForeignSchedule.Problem.self) { try ForeignSchedule.all(django: Array(file.utf8)) }
        }
    }

    @Test func aTaskCountsFromItsLastRunOrItsLastChange() throws {
        #expect(try django(#", "last_run_at": "2020-01-02T00:00:00Z""#).lastRun == moment("2020-01-02"))
        #expect(try django("").lastRun == moment("2020-01-05"))
        #expect(try django(#", "last_run_at": "2020-01-02T00:00:00""#).notes.count == 1)
    }

    @Test func itRunsOnlyBetweenItsStartAndItsEnd() throws {
        let entry = try entry(django(#", "start_time": "2100-01-01T00:00:00Z", "expires": "2100-02-15T00:00:00Z""#))
        let now = moment("2026-01-01")
        #expect(entry.next(after: now, anchor: now) == moment("2100-01-01"))
        #expect(entry.next(after: moment("2100-01-02"), anchor: now) == moment("2100-01-31"))
        #expect(entry.next(after: moment("2100-01-31"), anchor: now) == nil)
        #expect(DueRuns(of: entry, last: now, now: moment("2100-02-01"), grace: .zero, deadline: nil).runs.count == 1)
        #expect(DueRuns(of: entry, last: now, now: moment("2100-03-01"), grace: .zero, deadline: nil).runs.isEmpty)
        #expect(try django(#", "expires": "2020-01-01T00:00:00Z""#).notes.first?.contains("will not run") == true)
    }

    @Test func aTimeWithoutAnOffsetIsInTheEntrysZone() throws {
        let text = "{task: t, schedule: {crontab: '0 9 * * *'}, timezone: Asia/Tokyo, start_time: '2100-01-01T09:00'}"
        let entry = try BeatEntry("e", definition: text, in: .gmt)
        let now = moment("2026-01-01")
        #expect(entry.next(after: now, anchor: now) == moment("2100-01-01T00:00:00Z"))
    }

    @Test(arguments: [
        #", "args": "['a']""#, #", "kwargs": "{a: 1}""#, #", "one_off": true"#, #", "interval": 2"#,
        #", "start_time": "soon""#,
    ])
    func aTaskThatWouldChangeIsRejected(fields: String) throws {
        let schedule = try django(fields)
        #expect(throws: ForeignSchedule.Problem.self) { try schedule.definition.get() }
    }

    private func redBeat(args: String = "[]", lastRun: String = "null", zone: String? = nil) -> ForeignSchedule {
        let definition =
            #"{"task": "t", "args": \#(args), "schedule": {"__type__": "crontab", "minute": [0, 10], "hour": 9}}"#
        let entry = RedBeatEntry(
            name: "e",
            definition: Array(definition.utf8),
            meta: Array(#"{"last_run_at": \#(lastRun)}"#.utf8)
        )
        return ForeignSchedule.all(redBeat: [entry], zone: zone, fallback: "UTC")[0]
    }

    private static let nine =
        #"{"__type__": "datetime", "year": 2026, "month": 1, "day": 2, "hour": 9, "timezone": "America/New_York"}"#

    @Test func redBeatsTimeZoneIsThatOfItsLastRun() throws {
        let known = redBeat(lastRun: Self.nine)
        #expect(try entry(known).zone.identifier == "America/New_York")
        #expect(known.lastRun == moment("2026-01-02T14:00:00Z"))
        #expect(try entry(redBeat(lastRun: Self.nine, zone: "Asia/Tokyo")).zone.identifier == "Asia/Tokyo")
        #expect(redBeat().notes.contains { $0.contains("--timezone") })
    }

    @Test func redBeatsObjectsAreConvertedOrRejected() throws {
        #expect(try entry(redBeat(args: "[\(Self.nine)]")).args == [.datetime("2026-01-02T09:00:00-05:00")])
        #expect(throws: ForeignSchedule.Problem.self) {
            try redBeat(args: #"[{"__type__": "weekday", "wkday": 1}]"#).definition.get()
        }
    }
}
