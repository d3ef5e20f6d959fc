import CeleryProtocol
import ChardTestClock
import Testing

@testable import ChardEngine
@testable import ChardSettings

/// Queues with a TTL, a maximum length or a single active consumer. Times are milliseconds.
struct RestrictedQueueTests {
    private static let arguments: [[String: QueueArgument]] = [
        ["x-message-ttl": .integer(60_000)], ["x-max-length": .integer(100)], ["x-max-length-bytes": .integer(1 << 20)],
        ["x-single-active-consumer": .bool(true)],
    ]

    @Test(arguments: arguments, [false, true])
    func tasksWaitForALimitWithoutBeingParked(arguments: [String: QueueArgument], isThrottle: Bool) async throws {
        let (parked, labels) = try await VirtualClock.onThread {
            let world = try TimedWorld(slots: 2, arguments: arguments) { task, _ in
                if isThrottle {
                    task.flow.throttle = .on(Throttle("1/s"))
                } else {
                    task.flow.concurrency = .on(ConcurrencyLimit(1))
                }
            }
            for number in 0..<30 { world.send(TimedTask(work: 1, x: .string("\(number)"))) }
            world.run(until: 10_000)
            let parked = world.count(in: "chard.waiting.")
            world.run(until: 45_000)
            return (parked, world.labels)
        }
        #expect(parked == 0)
        #expect(labels == (0..<30).map(String.init))
    }

    @Test func pausedTasksWaitInTheWorkerUntilTheyAreResumed() async throws {
        let (parked, paused, resumed) = try await VirtualClock.onThread {
            let world = try TimedWorld(slots: 1, arguments: Self.arguments[0])
            world.perform { try await FlowControl($0).pause(Pause(task: TimedTask.name)) }
            world.run(until: 2000)
            for number in 0..<30 { world.send(TimedTask(x: .string("\(number)"))) }
            world.run(until: 10_000)
            let parked = world.count(in: "chard.waiting.")
            let paused = world.labels
            world.perform { celery in
                let flow = try FlowControl(celery)
                for pause in try await flow.pauses() { try await flow.resume(pause.id) }
            }
            world.run(until: 13_000)
            return (parked, paused, world.labels)
        }
        #expect(parked == 0 && paused.isEmpty)
        #expect(resumed == (0..<30).map(String.init))
    }
}
