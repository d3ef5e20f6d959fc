import ChardIO
import Synchronization
import Testing

@Suite(.timeLimit(.minutes(1))) struct ConcurrentlyTests {
    struct Failure: Error, Equatable {
        let number: Int
    }

    @Test func eachOperationCanWaitForALaterOne() async {
        let (fromSecond, second) = AsyncStream.makeStream(of: String.self)
        let (fromThird, third) = AsyncStream.makeStream(of: String.self)
        let values = await concurrently(
            { await fromSecond.first { _ in true } },
            {
                for await text in fromThird.prefix(1) { second.yield(text + "b") }
                return 2
            },
            {
                third.yield("c")
                return true
            }
        )
        #expect(values == ("cb", 2, true))
    }

    @Test func anErrorCancelsTheOtherOperationAndWaitsForIt() async {
        let hasEnded = Atomic(false)
        await #expect(throws: Failure(number: 1)) {
            try await concurrently(
                { throw Failure(number: 1) },
                {
                    defer { hasEnded.store(true, ordering: .relaxed) }
                    try await Task.sleep(for: .seconds(3600))
                }
            )
        }
        let wasAwaited = hasEnded.load(ordering: .relaxed)
        #expect(wasAwaited)
    }

    @Test func theErrorOfTheEarliestArgumentIsThrown() async {
        await #expect(throws: Failure(number: 2)) {
            try await concurrently({ 1 }, { throw Failure(number: 2) }, { throw Failure(number: 3) })
        }
    }

    @Test func cancellingTheCallerCancelsEveryOperation() async {
        let sleep: @Sendable () async -> Bool = { (try? await Task.sleep(for: .seconds(3600))) == nil }
        let caller = Task { await concurrently(sleep, sleep, sleep) }
        caller.cancel()
        #expect(await caller.value == (true, true, true))
    }
}
