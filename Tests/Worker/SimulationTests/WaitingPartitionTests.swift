import CeleryProtocol
import ChardTestClock
import Testing

@testable import ChardEngine
@testable import ChardSettings

/// An ordered task that waits for its throttle, with a task of another key behind it. Times are milliseconds.
struct WaitingPartitionTests {
    enum Change: CaseIterable { case none, revoke, expiry, pause, otherPause }

    @Test(arguments: Change.allCases) func itLeavesWhenAGateWouldStopIt(change: Change) async throws {
        let labels = try await VirtualClock.onThread {
            let world = try TimedWorld(partitions: 1) { task, _ in task.flow.throttle = .on(Throttle("1/h", key: "x")) }
            for (id, key) in [("first", "a"), ("waiting", "a"), ("behind", "b")] {
                var options = SendOptions()
                options.queue = "p.0"
                options.id = id
                if change == .expiry, id == "waiting" { options.expires = .seconds(100) }
                world.send(TimedTask(x: .string(key)), options)
            }
            world.run(until: 99_000)
            #expect(world.labels == ["a"])
            switch change {
            case .none, .expiry: break
            case .revoke: world.engine.revoke(["waiting"], terminate: false)
            case .pause: world.perform { try await FlowControl($0).pause(Pause(arguments: ["x": "a"])) }
            case .otherPause: world.perform { try await FlowControl($0).pause(Pause(arguments: ["x": "c"])) }
            }
            world.run(until: 102_000)
            return world.labels
        }
        #expect(labels == (change == .none || change == .otherPause ? ["a"] : ["a", "b"]))
    }
}
