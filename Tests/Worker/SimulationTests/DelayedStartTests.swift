import ChardTestClock
import OrderedCollections
import Testing

@testable import ChardEngine

/// What happens between a task's admission and the start of its code still counts.
struct DelayedStartTests {
    /// A repeated message waits for the count of its starts.
    private func startsOfRepeat(losingConnectionAt time: Int?) async throws -> [Double] {
        try await VirtualClock.onThread {
            let world = try TimedWorld(latency: Dice(seed: 1))
            var options = SendOptions()
            options.headers[TaskMessage.againHeader] = true
            world.send(TimedTask(), options)
            if let time {
                world.run(until: time)
                world.engine.connectionLost()
            }
            world.run(until: 5000)
            return world.starts
        }
    }

    @Test func aMessageThatHasReturnedToTheBrokerDoesNotStart() async throws {
        let start = try #require(try await startsOfRepeat(losingConnectionAt: nil).first)
        #expect(try await startsOfRepeat(losingConnectionAt: Int(start) - 1) == [])
    }

    @Test(arguments: [9, 11, 12]) func aTaskExpiresWhileItsAcknowledgementIsUnconfirmed(stall: Int) async throws {
        let (starts, states) = try await VirtualClock.onThread {
            let world = try TimedWorld(hasLeases: true) { task, _ in task.delivery = .atMostOnce }
            var options = SendOptions()
            options.expires = .seconds(10)
            world.send(TimedTask(), options)
            world.run(until: stall * 1000)
            for item in world.engine.takeItems().items { item.start?(true) }
            world.isBrokerStalled = false
            world.run(until: 20_000)
            return (world.starts.count, world.states)
        }
        #expect(starts == (stall < 12 ? 1 : 0) && states == [stall < 12 ? .success : .revoked])
    }
}
