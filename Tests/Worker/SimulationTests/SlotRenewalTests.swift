import ChardEngine
import ChardTestClock
import Testing

@testable import ChardSettings

struct SlotRenewalTests {
    /// A task may end, and pass its slot on, while that slot's renewal is on its way.
    @Test(arguments: 1...3) func aLateRenewalFreesNoSlotThatIsInUse(seed: Int) async throws {
        let starts = try await VirtualClock.onThread {
            let world = try TimedWorld(slots: 4, latency: Dice(seed: seed)) { task, _ in
                task.flow.concurrency = .on(ConcurrencyLimit(1))
            }
            for _ in 0..<300 { world.send(TimedTask(milliseconds: 80)) }
            world.run(until: 60_000)
            return world.starts
        }
        #expect(starts.count == 300)
        #expect(zip(starts, starts.dropFirst()).allSatisfy { $1 - $0 >= 80 })
    }
}
