import CeleryProtocol
import ChardTestClock
import Testing

@testable import ChardEngine
@testable import ChardSettings

/// An ordered task that throws `Throttled`. Times are milliseconds.
struct ThrottledPartitionTests {
    /// The first of its two tasks is throttled for 30 s each time, so the second must never start.
    private static func world(hasThrottle: Bool) throws -> TimedWorld {
        let world = try TimedWorld(partitions: 1) { task, configuration in
            configuration.worker.concurrency = 1
            if hasThrottle { task.flow.throttle = .on(Throttle(key: "x")) }
        }
        var options = SendOptions()
        options.queue = "p.0"
        options.id = "first"
        world.send(TimedTask(x: "first", throttledFor: 30), options)
        options.id = "second"
        world.send(TimedTask(x: "second"), options)
        return world
    }

    @Test(arguments: [false, true]) func itKeepsItsPlaceButNotItsSlot(hasThrottle: Bool) async throws {
        let (labels, starts, state) = try await VirtualClock.onThread {
            let world = try Self.world(hasThrottle: hasThrottle)
            world.run(until: 1000)
            world.send(plain: PlainTask())
            // More starts than `max_deliveries` allows.
            world.run(until: 290_000)
            return (world.labels, world.starts, world.state(of: "first"))
        }
        #expect(labels == ["first", "plain"] + Array(repeating: "first", count: 9))
        #expect(starts == (0..<10).map { Double($0) * 30_000 })
        #expect(state == .retry)
    }

    @Test(arguments: [false, true]) func aReleaseEndsItsDelay(hasThrottle: Bool) async throws {
        let starts = try await VirtualClock.onThread {
            let world = try Self.world(hasThrottle: hasThrottle)
            world.run(until: 5000)
            world.perform { _ = try await FlowControl($0).resumeThrottles(of: TimedTask.name) }
            world.run(until: 7000)
            return world.starts
        }
        #expect(starts.count == 2)
    }

    @Test(arguments: [false, true]) func anotherChangeOfTheRulesDoesNot(hasThrottle: Bool) async throws {
        let starts = try await VirtualClock.onThread {
            let world = try Self.world(hasThrottle: hasThrottle)
            world.run(until: 5000)
            world.perform { try await FlowControl($0).pause(Pause(task: PlainTask.name)) }
            world.run(until: 31_000)
            return world.starts
        }
        #expect(starts == [0, 30_000])
    }

    @Test(arguments: [false, true]) func revokingItUnblocksThePartition(hasThrottle: Bool) async throws {
        let labels = try await VirtualClock.onThread {
            let world = try Self.world(hasThrottle: hasThrottle)
            world.run(until: 5000)
            world.engine.revoke(["first"], terminate: false)
            world.run(until: 7000)
            return world.labels
        }
        #expect(labels == ["first", "second"])
    }
}
