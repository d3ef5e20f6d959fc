import CeleryProtocol
import ChardTestClock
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
        try await VirtualClock.onThread {
            let world = try TimedWorld(slots: 1)
            world.loseNextConfirm()
            world.perform { try await $0.send(workflow) }
            world.run(until: 4000)
            let early = world.labels
            world.run(until: 20_000)
            #expect(world.labels == early)
            return early
        }
    }

    @Test(arguments: [false, true]) func aChordsBodyRunsOnceAndSoon(isRepeat: Bool) async throws {
        let part = Self.task("part", headers: Self.headers(isRepeat: isRepeat))
        #expect(try await Self.labels(afterLostConfirmIn: chord([part], Self.task("body"))) == ["part", "body"])
    }

    @Test(arguments: [false, true]) func theNextStepRunsOnce(isRepeat: Bool) async throws {
        let first = Self.task("first", headers: Self.headers(isRepeat: isRepeat))
        #expect(try await Self.labels(afterLostConfirmIn: chain([first, Self.task("next")])) == ["first", "next"])
    }
}
