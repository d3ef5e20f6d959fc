import CeleryProtocol
import ChardTestSettings
import Foundation
import Testing

@testable import ChardBeat
@testable import ChardConfig
@testable import ChardSettings

/// Periodic tasks that are set while beats run.
@Suite struct LiveEntryTests {
    private static let yaml = """
        beat:
          timezone: Europe/Berlin
          entries:
            ping: {task: system.health.ping, schedule: 30s, catch_up: skip}
            weekly:
              task: reports.weekly
              schedule: {crontab: "0 4 * * mon"}
              timezone: Asia/Tokyo
              args: [1, two, {three: 3.5}, "01067", "yes", null]
              kwargs: {x: null, day: 2026-01-02, at: 2026-01-02T03:04:05Z, text: "2026-01-02"}
              queue: fast
              expires: 12h
              countdown: 1500ms
              priority: 3
              headers: {tenant: 7}
              soft_time_limit: 5
              time_limit: 10
              ignore_result: true
              serializer: msgpack
              shadow: w
              enabled: false
              catch_up: all
              catch_up_limit: 7
              start_time: 2026-01-02T03:04
              end_time: 2027-01-02T03:04:05+01:00
            light: {task: lamps.on, schedule: {solar: {event: sunset, latitude: 52.5, longitude: -13.4}}, overlap: queue}
            map: {task: m, schedule: {crontab: {minute: "*/15", hour: [8, 12], day_of_week: mon-fri}}, timezone: UTC}
            days: {task: d, schedule: {every: 2d}, relative: true}
        """

    @Test func whatAnEntryIsCanBeWrittenAndRead() throws {
        let beat = try configuration(Self.yaml).beat
        for entry in beat.entries {
            let live = LiveEntry(since: nil, entry.definition(in: beat.zone))
            let stored = try #require(LiveEntry(text: live.text))
            let read = try BeatEntry(entry.name, definition: stored.definition, in: beat.zone)
            // Everything that it has, by the words of its fields.
            #expect(String(reflecting: read) == String(reflecting: entry))
            #expect(read.fingerprint == entry.fingerprint, "so that it goes on counting where it was")
        }
    }

    @Test func whatWasSetStandsInThePlaceOfTheFilesOrAfterThem() throws {
        let beat = try configuration(Self.yaml).beat
        let since = Timestamp(microsecondsSince1970: 5)
        var complaints: [String] = []
        let entries = beat.entries(with: [
            "weekly": LiveEntry(since: nil, ["task": "other", "schedule": "1h"]).text,
            "zebra": LiveEntry(since: since, ["task": "z", "schedule": "1h"]).text,
            "apple": LiveEntry(since: since, ["task": "a", "schedule": "1h"]).text,
            "days": "- {task: d, schedule: often}", "light": "what", "new": "",
        ]) { complaints.append($0) }
        #expect(entries.map(\.name) == ["ping", "weekly", "light", "map", "days", "apple", "zebra"])
        #expect(entries[1].task == "other" && entries[1].isLive && !entries[0].isLive)
        #expect(entries[4].task == "d" && !entries[4].isLive, "what can't be read changes nothing")
        #expect(complaints.count == 3 && complaints.contains { $0.contains("schedule") })
        // Deleted and made anew, it does not go on where another one of that name has ended.
        #expect(entries[5].fingerprint != beat.entries[0].fingerprint && entries[5].fingerprint.hasSuffix("since 5"))
    }
}
