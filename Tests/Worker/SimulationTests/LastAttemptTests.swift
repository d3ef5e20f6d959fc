import ChardEngine
import ChardTestClock
import OrderedCollections
import Testing

/// A task's last attempt runs apart from others. With two deliveries, each repeat is a last attempt.
struct LastAttemptTests {
    /// The seconds at which the tasks start. They are sent a second apart.
    private func starts(_ tasks: [(work: Int, isLast: Bool)]) async throws -> [Int] {
        try await VirtualClock.onThread {
            let world = try TimedWorld { task, _ in task.maxDeliveries = 2 }
            for (index, task) in tasks.enumerated() {
                var options = SendOptions()
                if task.isLast { options.headers[TaskMessage.againHeader] = true }
                world.send(TimedTask(work: task.work), options)
                world.run(until: 1000 * (index + 1))
            }
            world.run(until: 120_000)
            return world.starts.map { Int($0 / 1000) }
        }
    }

    @Test func itWaitsForOthersAndHoldsThemBack() async throws {
        #expect(try await starts([(2, false), (2, true), (1, false)]) == [0, 2, 4])
    }

    @Test func twoOfThemDoNotOverlapForAMinute() async throws {
        #expect(try await starts([(40, true), (1, true)]) == [0, 40])
        #expect(try await starts([(1000, true), (1, true)]) == [0, 62])
    }

    @Test func tasksThatWaitForEachOtherAreNotBlockedForLong() async throws {
        #expect(try await starts([(200, false), (200, true), (1, false)]) == [0, 3, 6])
    }
}
