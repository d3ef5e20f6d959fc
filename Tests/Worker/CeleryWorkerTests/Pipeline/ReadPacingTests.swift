import ChardIO
import Testing

@testable import CeleryWorker

struct ReadPacingTests {
    private var pacing = ReadPacing()
    private var now = MonotonicTime(nanoseconds: 1_000_000_000)

    /// The pause after the last of these batches, in microseconds.
    private mutating func pause(
        _ batches: Int,
        of count: Int,
        every gap: Duration,
        held: Int = 8,
        prefetch: Int = 64
    ) -> Int64 {
        var last: Int64 = 0
        for _ in 0..<batches {
            now = now.advanced(by: gap)
            last = pacing.pause(afterBatchOf: count, held: held, prefetch: prefetch, now: now)
        }
        return last / 1000
    }

    @Test mutating func aCallerThatWaitsForEachResultIsNotDelayed() {
        #expect(pause(100, of: 1, every: .microseconds(500)) == 0)
        #expect(pause(100, of: 20, every: .milliseconds(5)) == 0)
        #expect(pause(100, of: 2, every: .milliseconds(1)) == 64)
    }

    @Test mutating func aBacklogIsReadInLargerBatches() {
        #expect(pause(100, of: 4, every: .microseconds(300)) == 1000)
        #expect(pause(100, of: 4, every: .microseconds(300), held: 4, prefetch: 8) == 128)
        #expect(pause(1, of: 1, every: .seconds(1)) == 0)
        #expect(pause(1, of: 1, every: .microseconds(300)) == 0)
    }

    @Test mutating func aFullWindowIsAnsweredSoon() {
        #expect(pause(100, of: 4, every: .microseconds(300), held: 48) == 64)
        #expect(pause(100, of: 4, every: .microseconds(300), held: 1000, prefetch: 1000) == 1000)
    }
}
