import ChardIO
import Synchronization
import Testing

@testable import ChardEngine

@Suite(.timeLimit(.minutes(1)))
struct ChangeSignalTests {
    private final class Counter: Sendable { let value = Atomic(0) }

    @Test func theEndOfTheLastWorkEndsTheWait() async {
        let signal = ChangeSignal()
        let work = WorkCount(signal)
        work.add(2)
        let (checks, check) = AsyncStream.makeStream(of: Void.self)
        let (_, hasEnded) = await concurrently(
            { for await _ in checks.prefix(1) { work.subtract(2) } },
            {
                await signal.wait {
                    defer { check.yield() }
                    return work.load() == 0
                }
            }
        )
        #expect(hasEnded)
    }

    @Test func theLimitEndsTheWait() async {
        #expect(await !ChangeSignal().wait(atMost: .milliseconds(1)) { false })
    }

    @Test func aCancelledTaskDoesNotSpin() async {
        let checks = Counter()
        let waiting = Task {
            await ChangeSignal().wait(atMost: .seconds(3600)) { checks.value.add(1, ordering: .relaxed).newValue > 2 }
        }
        waiting.cancel()
        #expect(await !waiting.value)
    }
}
