import CeleryProtocol
import ChardTestClock
import ChardTestWaiting
import OrderedCollections
import Testing

@testable import ChardClient
@testable import ChardEngine

/// A send that is repeated makes two copies of one message, of which only one may have an effect.
struct RepeatedSendTests {
    /// Its ID is not a UUID, so a stored result cannot stand in for the token.
    private static func task(_ label: String, work: Int = 1, headers: CeleryMap = [:]) -> Signature {
        Signature(
            TimedTask.name,
            kwargs: ["work": .int(work), "retries": 0, "x": .string(label)],
            options: ["task_id": .string(label), "headers": .map(headers)]
        ).immutable
    }

    /// A message with this header has no token, and may have run before.
    private static func headers(isRepeat: Bool) -> CeleryMap { isRepeat ? [TaskMessage.againHeader: true] : [:] }

    /// The tasks that start within four seconds, which is less than the lease on a chord's body.
    private static func labels(afterLostConfirmIn workflow: Signature) async throws -> [String] {
        let (early, all) = try await VirtualClock.onThread {
            let world = try TimedWorld(slots: 1)
            world.loseNextConfirm()
            world.perform { try await $0.send(workflow) }
            world.run(until: 4000)
            let early = world.labels
            world.run(until: 20_000)
            return (early, world.labels)
        }
        #expect(all == early)
        return early
    }

    @Test(arguments: [false, true]) func aChordsBodyRunsOnceAndSoon(isRepeat: Bool) async throws {
        let part = Self.task("part", headers: Self.headers(isRepeat: isRepeat))
        #expect(try await Self.labels(afterLostConfirmIn: chord([part], Self.task("body"))) == ["part", "body"])
    }

    @Test(arguments: [false, true]) func theNextStepRunsOnce(isRepeat: Bool) async throws {
        let first = Self.task("first", headers: Self.headers(isRepeat: isRepeat))
        #expect(try await Self.labels(afterLostConfirmIn: chain([first, Self.task("next")])) == ["first", "next"])
    }

    /// Task `a` runs and ends. Then `b` is sent with the same key, and half a second later a copy of `a` arrives.
    private static func world(withLateCopyUnder rule: String) throws -> TimedWorld {
        let world = try TimedWorld()
        world.perform { try await FlowControl($0).set(TimedTask.name, to: rule) }
        let token = MessageToken()
        for (time, id, token) in [(2000, "a", token), (6000, "b", MessageToken()), (6500, "a", token.repeated)] {
            world.run(until: time)
            var options = SendOptions()
            options.id = id
            options.headers[TaskMessage.tokenHeader] = token.request
            world.send(TimedTask(work: 1, x: .string(id)), options)
        }
        world.run(until: 20_000)
        return world
    }

    @Test func aCopyDoesNotDisplaceALaterDebouncedTask() async throws {
        let labels = try await VirtualClock.onThread {
            try Self.world(withLateCopyUnder: "debounce: {wait: 1s, key: work}").labels
        }
        #expect(labels == ["a", "b"])
    }

    @Test func aCopyDoesNotGetTheResultOfALaterUniqueTask() async throws {
        let (labels, log) = try await VirtualClock.onThread {
            let world = try Self.world(withLateCopyUnder: "unique: {key: work, while: running}")
            return (world.labels, world.log.values)
        }
        #expect(labels == ["a", "b"])
        #expect(log.contains { $0.contains("[a] was published twice") })
        #expect(!log.contains { $0.contains("is a duplicate of") })
    }

    @Test func aCopyThatExpiresLeavesTheStateOfItsRunningTwin() async throws {
        let states = try await VirtualClock.onThread {
            let world = try TimedWorld()
            let token = MessageToken()
            for (time, token, countdown) in [(0, token, 0), (1000, token.repeated, 2)] {
                world.run(until: time)
                var options = SendOptions()
                options.id = "a"
                options.countdown = .seconds(countdown)
                options.expires = .seconds(1)
                options.headers[TaskMessage.tokenHeader] = token.request
                world.send(TimedTask(work: 5), options)
            }
            return [4500, 6000].map { time in
                world.run(until: time)
                return world.state(of: "a")
            }
        }
        #expect(states == [nil, .success])
    }

    /// With the claim, it would stand for later tasks, and then be skipped because its twin has succeeded.
    @Test func aRedeliveryNeverTakesTheClaimOfItsRunningTwin() async throws {
        let starts = try await VirtualClock.onThread {
            let world = try TimedWorld()
            world.perform { try await FlowControl($0).set(TimedTask.name, to: "unique: {key: x, while: waiting}") }
            for (time, isRepeat) in [(2000, false), (3000, true)] {
                world.run(until: time)
                var options = SendOptions()
                options.id = "a"
                options.headers = Self.headers(isRepeat: isRepeat)
                // Other arguments, so that only the claim makes the second wait.
                world.send(TimedTask(work: isRepeat ? 0 : 5, x: 1), options)
            }
            world.run(until: 20_000)
            return world.starts
        }
        #expect(starts.count == 2 && starts.last ?? 0 >= 7000)
    }
}
