import CeleryProtocol
import ChardIO
import ChardTestClock
import OrderedCollections
import Testing

@testable import ChardEngine
@testable import ChardSettings

/// A worker during a memory or disk alarm of RabbitMQ. Times are milliseconds.
struct AlarmTests {
    private static func labels(_ count: Int) -> [String] { (0..<count).map(String.init) }

    private static func limitedWorld(tasks count: Int, alarmFirst: Bool) throws -> TimedWorld {
        let world = try TimedWorld(slots: 2) { task, _ in task.flow.concurrency = .on(ConcurrencyLimit(1)) }
        if alarmFirst { world.alarm.raise() }
        for label in labels(count) { world.send(TimedTask(work: 1, x: .string(label))) }
        return world
    }

    @Test func countdownsRunOnTimeAndTheBlockedCopyDoesNot() async throws {
        let (during, after) = try await VirtualClock.onThread {
            let world = try TimedWorld()
            world.alarm.raise()
            for seconds in [10, 20, 30] { world.sendAsCelery(countdown: seconds) }
            world.run(until: 40_000)
            let during = world.starts
            world.endAlarm()
            world.run(until: 120_000)
            return (during, world.starts)
        }
        #expect(during == [10_000, 20_000, 30_000])
        #expect(after == during)
    }

    @Test func longCountdownsAreMovedAfterTheAlarmAndRunOnce() async throws {
        let (heldDuring, heldAfter, starts) = try await VirtualClock.onThread {
            let world = try TimedWorld()
            world.alarm.raise()
            for seconds in [1000, 1001, 1002] { world.sendAsCelery(countdown: seconds) }
            world.run(until: 20_000)
            let heldDuring = !world.engine.isIdle
            world.endAlarm()
            world.run(until: 40_000)
            let heldAfter = !world.engine.isIdle
            world.run(until: 1_100_000)
            return (heldDuring, heldAfter, world.starts)
        }
        #expect(heldDuring && !heldAfter)
        #expect(starts.count == 3)
    }

    @Test func limitedTasksRunInOrderAndTheBlockedCopiesDoNot() async throws {
        let (during, after) = try await VirtualClock.onThread {
            let world = try Self.limitedWorld(tasks: 30, alarmFirst: true)
            world.run(until: 35_000)
            let during = world.labels
            world.endAlarm()
            world.run(until: 200_000)
            return (during, world.labels)
        }
        #expect(during == Self.labels(30))
        #expect(after == during)
    }

    @Test func heldTasksAreParkedAfterTheAlarm() async throws {
        let (during, after, labels) = try await VirtualClock.onThread {
            let world = try Self.limitedWorld(tasks: 30, alarmFirst: true)
            world.run(until: 4500)
            let during = world.count(in: "chard.waiting.")
            world.endAlarm()
            world.run(until: 6500)
            let after = world.count(in: "chard.waiting.")
            world.run(until: 200_000)
            return (during, after, world.labels)
        }
        #expect(during == 0 && after >= 20)
        #expect(labels == Self.labels(30))
    }

    @Test func parkedTasksGoBeforeThoseThatArriveDuringTheAlarm() async throws {
        let (parked, labels) = try await VirtualClock.onThread {
            let world = try Self.limitedWorld(tasks: 20, alarmFirst: false)
            world.run(until: 3500)
            let parked = world.count(in: "chard.waiting.")
            world.alarm.raise()
            for number in 20..<30 { world.send(TimedTask(work: 1, x: .string("\(number)"))) }
            world.run(until: 35_000)
            return (parked, world.labels)
        }
        #expect(parked > 0)
        #expect(labels == Self.labels(30))
    }

    @Test(arguments: [3000, 30_000]) func theLastTaskOfABurstRunsOnTime(alarmEnd: Int) async throws {
        let (starts, labels) = try await VirtualClock.onThread {
            let world = try TimedWorld { task, _ in task.flow.debounce = .on(Debounce(.seconds(5))) }
            world.alarm.raise()
            for (index, label) in Self.labels(3).enumerated() {
                world.run(until: index * 1000)
                world.send(TimedTask(x: .string(label)))
            }
            world.run(until: alarmEnd)
            world.endAlarm()
            world.run(until: 120_000)
            return (world.starts, world.labels)
        }
        #expect(labels == ["2"])
        #expect(starts.allSatisfy { (6990...7500).contains($0) })
    }

    @Test func aBlockedRetryLendsItsSlot() async throws {
        let (during, after) = try await VirtualClock.onThread {
            let world = try TimedWorld(slots: 1)
            world.alarm.raise()
            world.send(TimedTask(retries: 1, x: "retried"))
            world.send(plain: PlainTask())
            world.run(until: 1)
            let during = world.labels
            world.endAlarm()
            world.run(until: 600_000)
            return (during, world.labels)
        }
        #expect(during == ["retried", "plain"])
        #expect(after == ["retried", "plain", "retried"])
    }
}

extension TimedWorld {
    fileprivate func endAlarm() { perform { [alarm] _ in await alarm.end() } }

    /// Sends a task with an ETA straight to its queue.
    fileprivate func sendAsCelery(countdown: Int) {
        perform { celery in
            let now = Timestamp(microsecondsSince1970: celery.clock.wallTime)
            let kwargs: CeleryMap = ["work": 0, "retries": 0]
            let id = String(countdown)
            var draft = TaskMessage.Draft(id: id, task: TimedTask.name, args: [], kwargs: kwargs, origin: "")
            draft.eta = now.advanced(by: .seconds(countdown))
            try await celery.publish([BrokerMessage(try celery.publication(of: draft, routingKey: "q", now: now))])
        }
    }
}
