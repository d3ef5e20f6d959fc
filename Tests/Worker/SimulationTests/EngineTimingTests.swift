import ChardEngine
import ChardTestClock
import ChardTestWaiting
import Testing

/// The engine's timing rules. Each test compares the times at which tasks start, in milliseconds.
struct EngineTimingTests {
    private static func time(_ milliseconds: Int) -> Timestamp {
        Timestamp(microsecondsSince1970: VirtualClock.start + Int64(milliseconds) * 1000)
    }

    /// A worker holds the shorter delays itself, and the broker holds the longer ones.
    @Test(arguments: [1, 1999, 2000, 2001, 61_234], [false, true])
    func aDelayedTaskStartsAtItsTime(delay: Int, isETA: Bool) async throws {
        let starts = try await VirtualClock.onThread {
            let world = try TimedWorld()
            var options = SendOptions()
            if isETA { options.eta = Self.time(delay) } else { options.countdown = .milliseconds(delay) }
            world.send(TimedTask(), options)
            world.run(until: delay + 5000)
            return world.starts
        }
        #expect(starts == [Double(delay)])
    }

    @Test func retriesBackOffAndEndAfterTheFifth() async throws {
        let starts = try await VirtualClock.onThread {
            let world = try TimedWorld()
            world.send(TimedTask(retries: 100))
            world.run(until: 60_000)
            return world.starts
        }
        #expect(starts == [0, 1000, 3000, 7000, 15_000, 31_000])
    }

    @Test(arguments: [("5/s", 200), ("12/m", 5000)])
    func aRateLimitSpacesStartsEvenly(rate: String, gap: Int) async throws {
        let starts = try await VirtualClock.onThread {
            let world = try TimedWorld { task, _ in task.rateLimit = RateLimit(rate).map { .on($0) } }
            for _ in 0..<5 { world.send() }
            world.run(until: 6 * gap)
            return world.starts
        }
        #expect(starts == (0..<5).map { Double($0 * gap) })
    }

    /// A lease of 6 s is renewed every 2 s, and the other worker checks it every second.
    @Test(arguments: [(1999, 6000), (2000, 8000), (20_000, 26_000)])
    func aDeadWorkersTaskRestartsWhenItsLeaseExpires(crash: Int, restart: Int) async throws {
        let starts = try await VirtualClock.onThread {
            let world = try TimedWorld { task, configuration in
                task.leased = true
                configuration.worker.leaseDuration = .seconds(6)
                configuration.worker.leaseCheck = .seconds(1)
            }
            world.send(TimedTask(work: 3600))
            try world.addWorker()
            world.run(until: crash)
            world.crash()
            world.run(until: restart + 10_000)
            return world.starts
        }
        #expect(starts == [0, Double(restart)])
    }

    /// The first renewal comes near the request that ends the lease, and their replies may arrive in either order.
    @Test(arguments: 0..<100)
    func aRenewalAtTheEndOfARunReportsNoLostLease(seed: Int) async throws {
        let log = try await VirtualClock.onThread {
            let world = try TimedWorld(latency: Dice(seed: seed)) { task, configuration in
                task.leased = true
                configuration.worker.leaseDuration = .milliseconds(3 * (1000 + 2 * seed))
            }
            world.send(TimedTask(work: 1))
            world.run(until: 5000)
            return world.log.values
        }
        #expect(log.count { $0.contains("succeeded") } == 1)
        #expect(!log.contains { $0.contains("lost its lease") })
    }

    @Test(arguments: [(5000, 4999, 5000), (5001, 5000, 5001), (5001, 5001, 5001)])
    func aTimedPauseEndsAtItsTime(end: Int, arrival: Int, start: Int) async throws {
        let starts = try await VirtualClock.onThread {
            let world = try TimedWorld()
            world.perform { try await FlowControl($0).pause(Pause(task: TimedTask.name, until: Self.time(end))) }
            world.run(until: arrival)
            world.send()
            world.run(until: 10_000)
            return world.starts
        }
        #expect(starts == [Double(start)])
    }

    @Test func timeLimitsInterruptAndThenFailATask() async throws {
        let seen = try await VirtualClock.onThread {
            let world = try TimedWorld { task, _ in
                task.softTimeLimit = .on(.seconds(20))
                task.timeLimit = .on(.seconds(30))
            }
            world.send(TimedTask(work: 3600))
            return [19_999, 20_000, 29_999, 30_000].map { time in
                world.engine.checkTimeLimits(elapsed: .milliseconds(time))
                world.run(until: time)
                return world.states.contains(.failure) ? "failed" : world.interruptions > 0 ? "interrupted" : "running"
            }
        }
        #expect(seen == ["running", "interrupted", "interrupted", "failed"])
    }
}
