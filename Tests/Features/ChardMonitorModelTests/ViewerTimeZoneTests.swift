import Testing

@testable import ChardMonitorModel

struct ViewerTimeZoneTests {
    /// 2026-11-21T21:00:00Z.
    private static let moment = 1_795_294_800.0

    @Test func timesAreTheReaders() throws {
        let berlin = try #require(ViewerTimeZone("Europe/Berlin"))
        let time = ViewerTimeZone.$current.withValue(berlin) { Format.time(Self.moment, now: Self.moment + 7200) }
        // It is the next day there two hours later.
        #expect(time.text == "21 Nov 22:00:00" && time.iso == "2026-11-21T21:00:00.000Z")
        #expect(time.full == "2026-11-21 22:00:00.000 +01:00")
        #expect(Format.time(Self.moment).full == "2026-11-21 21:00:00.000 UTC")
        let field = ViewerTimeZone.$current.withValue(berlin) { Format.field(Self.moment) }
        #expect(field == "2026-11-21T22:00:00" && berlin.moment(field) == Self.moment)
    }

    @Test(arguments: [
        ("2026-11-21T21:00", 0.0), ("2026-11-21 21:00:30", 30), ("2026-11-21T22:00+01:00", 0),
        ("2026-11-21T16:30-0430", 0), ("2026-11-21", -75_600), ("1795294800", 0), ("2026-11-21T21:00:00.5Z", 0),
    ])
    func momentsAreRead(_ text: String, _ offset: Double) {
        #expect(ViewerTimeZone.utc.moment(text) == Self.moment + offset)
    }

    @Test(arguments: [
        "", "yesterday", "2026-13-01", "2026-11-32", "21:00", "2026-11-21T99:00", "inf", "2026-11-21T21:00X",
    ])
    func otherTextsAreNone(_ text: String) { #expect(ViewerTimeZone.utc.moment(text) == nil) }

    /// It comes from a cookie, which anybody can write.
    @Test(arguments: ["", "../../etc/passwd", "Europe/Nowhere", "<script>", String(repeating: "a", count: 10_000)])
    func otherNamesAreNoZones(_ name: String) { #expect(ViewerTimeZone(name) == nil) }
}
