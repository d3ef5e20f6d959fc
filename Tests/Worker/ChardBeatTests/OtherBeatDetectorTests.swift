import Testing

@testable import ChardBeat

struct OtherBeatDetectorTests {
    /// The beat sends one run between two samples.
    @Test(arguments: [([2, 2, 2, 2, 2], 1), ([1, 1, 1, 1, 1], 0), ([2, 1, 2, 7, 2], 0), ([40, 40, 40, 40], 0)])
    func onlyRepeatedDoublesAreAnotherBeat(runs: [Int], warnings: Int) {
        var detector = OtherBeatDetector()
        var total = 0
        var found = [String]()
        for count in runs {
            total += count
            found += detector.update(sent: ["water": 1], counters: ["w": ["water": total]])
        }
        #expect(found.count == warnings)
    }
}
