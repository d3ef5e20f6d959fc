import CeleryProtocol
import ChardEngine
import ChardTestClock
import Testing

@testable import ChardSettings

/// The last worker that leaves a queue returns the parked tasks there.
struct CancelledQueueTests {
    /// One task has started, and the others are parked.
    private static func world(work: Int = 0) throws -> TimedWorld {
        let world = try TimedWorld { task, _ in task.rateLimit = RateLimit("1/h" as String).map { .on($0) } }
        for _ in 0..<20 { world.send(TimedTask(work: work)) }
        return world
    }

    @Test func aFailedReturnIsRepeated() async throws {
        let counts = try await VirtualClock.onThread {
            let world = try Self.world()
            world.limitQueue(to: 0)
            world.cancelConsumer()
            world.run(until: 20_000)
            let before = world.count(in: "q")
            world.limitQueue(to: 100)
            world.run(until: 25_000)
            return [before, world.count(in: "q"), world.count(in: "chard.waiting.")]
        }
        #expect(counts == [0, 19, 0])
    }

    @Test func theReturnDoesNotWaitForRunningTasks() async throws {
        let counts = try await VirtualClock.onThread {
            let world = try Self.world(work: 10)
            world.cancelConsumer()
            let before = world.count(in: "q")
            world.run(until: 11_000)
            return [before, world.count(in: "q")]
        }
        #expect(counts == [19, 19])
    }
}
