import CeleryProtocol
import ChardTestClock
import Testing

@testable import ChardEngine
@testable import ChardSettings

/// An ordered task that retries twice, with another task behind it. Times are milliseconds.
struct OrderedRetryTests {
    private static func world(
        _ delivery: DeliveryMode = .atLeastOnce,
        hasRedis: Bool = true,
        expires: Duration? = nil
    ) throws -> TimedWorld {
        let world = try TimedWorld(partitions: 1, hasRedis: hasRedis) { task, configuration in
            configuration.worker.concurrency = 1
            task.delivery = delivery
        }
        var options = SendOptions()
        options.queue = "p.0"
        options.id = "first"
        options.expires = expires
        world.send(TimedTask(retries: 2, x: "first"), options)
        options.id = "second"
        options.expires = nil
        world.send(TimedTask(x: "second"), options)
        return world
    }

    @Test(arguments: [DeliveryMode.atLeastOnce, .atMostOnce], [true, false])
    func itKeepsItsPlaceButNotItsSlot(delivery: DeliveryMode, hasRedis: Bool) async throws {
        let (labels, starts, left) = try await VirtualClock.onThread {
            let world = try Self.world(delivery, hasRedis: hasRedis)
            world.send(plain: PlainTask())
            world.run(until: 600_000)
            return (world.labels, world.starts, world.count(in: ""))
        }
        #expect(labels == ["first", "plain", "first", "first", "second"])
        #expect(starts[0] < starts[1] && starts[1] < starts[2] && starts[2] == starts[3], "\(starts)")
        #expect(left == 0)
    }

    @Test func revokingItUnblocksThePartition() async throws {
        let labels = try await VirtualClock.onThread {
            let world = try Self.world()
            world.engine.revoke(["first"], terminate: false)
            world.run(until: 600_000)
            return world.labels
        }
        #expect(labels == ["first", "second"])
    }

    @Test func itsExpiryUnblocksThePartition() async throws {
        let labels = try await VirtualClock.onThread {
            let world = try Self.world(expires: .milliseconds(1))
            world.run(until: 600_000)
            return world.labels
        }
        #expect(labels == ["first", "second"])
    }

    @Test func theNextTaskWaitsForTheAcknowledgementButOtherQueuesDoNot() async throws {
        let (stalled, later) = try await VirtualClock.onThread {
            let world = try TimedWorld(partitions: 1) { _, configuration in configuration.worker.concurrency = 1 }
            var options = SendOptions()
            options.queue = "p.0"
            world.send(TimedTask(work: 1, x: "first"), options)
            world.send(TimedTask(x: "second"), options)
            world.send(plain: PlainTask())
            world.send(plain: PlainTask())
            world.isBrokerStalled = true
            world.run(until: 5000)
            let stalled = world.labels
            world.isBrokerStalled = false
            world.run(until: 6000)
            return (stalled, world.labels)
        }
        #expect(stalled == ["first", "plain", "plain"])
        #expect(later == stalled + ["second"])
    }
}
