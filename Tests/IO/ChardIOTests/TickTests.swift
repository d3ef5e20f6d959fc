import Testing

@testable import ChardIO

struct TickTests {
    @Test(arguments: [
        (1000, 7001, 8000), (1000, 7999, 8000), (1000, 7000, 8000), (3333, 7001, 10_000), (999, 7001, 8000),
        (100, 7950, 8050), (0, 7500, 7500),
    ])
    func aRoundEndsOnATickAndIsNeverLate(interval: Int, now: Int, end: Int) {
        #expect(Tick.end(of: .milliseconds(interval), from: .milliseconds(now)) == .milliseconds(end))
    }
}
