import CeleryProtocol
import ChardEngine
import ChardTestClock
import Testing

@testable import ChardSettings

/// More keys than holding queues. The argument `cost` is a task's key, and its label is `KEY.NUMBER`. Times are
/// milliseconds.
struct ManyKeysTests {
    private static let everySixSeconds = Throttle("1/6s", key: "cost")

    /// - Parameter maxLines: From how many lines a key gets no holding queue, without the reserve and with it.
    private static func world(_ throttle: Throttle, maxLines: (Int, Int)? = nil) throws -> TimedWorld {
        let world = try TimedWorld(slots: 4) { task, _ in task.flow.throttle = .on(throttle) }
        if let maxLines { world.limitLines(to: maxLines) }
        return world
    }

    private static func task(key: Int, number: Int, milliseconds: Int? = nil) -> TimedTask {
        TimedTask(x: .string("\(key).\(number)"), cost: .int(key), milliseconds: milliseconds)
    }

    /// Whether each key's tasks have started once each, in the order of their numbers.
    private static func isInOrder(_ labels: [String]) -> Bool {
        let byKey = Dictionary(grouping: labels.map { $0.split(separator: ".") }) { $0[0] }
        return byKey.values.allSatisfy { $0.map { Int($0[1]) } == $0.indices.map(Optional.some) }
    }

    /// Tasks keep arriving while others are parked, read ahead and promoted, and requests pass each other.
    @Test(arguments: 0..<20) func eachKeyKeepsItsOrder(seed: Int) async throws {
        let labels = try await VirtualClock.onThread {
            let dice = Dice(seed: seed)
            let world = try TimedWorld(slots: dice.pick(1, 4), latency: dice) { task, _ in
                if seed.isMultiple(of: 2) {
                    task.flow.throttle = .on(Throttle("1/2s", key: "cost"))
                } else {
                    task.flow.concurrency = .on(ConcurrencyLimit(1, key: "cost"))
                }
            }
            world.limitLines(to: dice.pick((0, 0), (0, 3), (2, 2), (2, 5)))
            var sent = [Int](repeating: 0, count: 8)
            var time = 0
            for _ in 0..<50 {
                let key = dice.chance(30) ? 0 : dice.next() % sent.count
                world.send(Self.task(key: key, number: sent[key], milliseconds: dice.pick(5, 5, 1500)))
                sent[key] += 1
                time += dice.pick(0, 0, 10, 40, 1000)
                world.run(until: time)
            }
            while world.labels.count < 50, time < 200_000 {
                time += 5000
                world.run(until: time)
            }
            return world.labels
        }
        #expect(labels.count == 50)
        #expect(Self.isInOrder(labels), "\(labels)")
    }

    @Test func aTaskCostsNoMoreRequestsBesideManyKeys() async throws {
        let costs = try await VirtualClock.onThread {
            try [100, 2000].map { keys in
                let world = try Self.world(Self.everySixSeconds, maxLines: (100, 105))
                for number in 0..<2 {
                    for key in 0..<keys { world.send(Self.task(key: key, number: number)) }
                }
                world.run(until: 14_000)
                #expect(world.labels.count == 2 * keys)
                #expect(Self.isInOrder(world.labels))
                return (store: world.storeRequests / keys, moves: Double(world.published) / Double(keys))
            }
        }
        #expect(costs[1].store <= costs[0].store)
        #expect(costs[1].moves <= costs[0].moves * 1.1)
    }

    @Test func allButABoundedNumberOfTasksWaitInTheBroker() async throws {
        let parked = try await VirtualClock.onThread {
            let world = try Self.world(Throttle("1/h", key: "cost"), maxLines: (2, 4))
            for number in 0..<2 {
                for key in 0..<600 { world.send(Self.task(key: key, number: number)) }
            }
            world.run(until: 3000)
            return world.count(in: "chard.waiting.")
        }
        #expect(parked == 600 - 256)
    }

    @Test func aKeyWithALongBacklogHoldsUpNoOther() async throws {
        let labels = try await VirtualClock.onThread {
            let world = try Self.world(Self.everySixSeconds, maxLines: (0, 2))
            for number in 0..<600 { world.send(Self.task(key: 0, number: number)) }
            for number in 0..<2 { world.send(Self.task(key: 1, number: number)) }
            world.run(until: 7000)
            return world.labels
        }
        #expect(labels.sorted() == ["0.0", "0.1", "1.0", "1.1"])
    }

    @Test func aFreeKeyPassesAnOverflowQueueThatCannotMove() async throws {
        let labels = try await VirtualClock.onThread {
            let world = try Self.world(Throttle("1/h", key: "cost"), maxLines: (0, 0))
            for number in 0..<300 { world.send(Self.task(key: 0, number: number)) }
            world.run(until: 3000)
            world.send(Self.task(key: 1, number: 0))
            return world.labels
        }
        #expect(labels == ["0.0", "1.0"])
    }

    @Test func theLastWorkerReturnsTheTasksOfManyHoldingQueues() async throws {
        let counts = try await VirtualClock.onThread {
            let world = try Self.world(Self.everySixSeconds)
            for number in 0..<3 {
                for key in 0..<70 { world.send(Self.task(key: key, number: number)) }
            }
            world.shutDown()
            return [world.count(in: "chard.waiting."), world.count(in: "q")]
        }
        #expect(counts == [0, 140])
    }
}
