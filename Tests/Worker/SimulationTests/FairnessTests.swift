import CeleryProtocol
import ChardEngine
import ChardTestClock
import Synchronization
import Testing

@testable import ChardSettings

/// Who gets a queue's run time. Times are milliseconds.
struct FairnessTests {
    private static func send(
        _ count: Int,
        of name: String,
        milliseconds: Int,
        to world: TimedWorld,
        priority: UInt8 = 0
    ) {
        var options = SendOptions()
        options.priority = priority
        for _ in 0..<count { world.send(TimedTask(x: .string(name), milliseconds: milliseconds), options) }
    }

    @Test(arguments: [20, 5000]) func aSmallCustomerGetsTheNextSlot(milliseconds: Int) async throws {
        let (labels, parked) = try await VirtualClock.onThread {
            let world = try TimedWorld(slots: 2, fair: Fairness(key: "x"))
            Self.send(100, of: "big", milliseconds: milliseconds, to: world)
            world.run(until: milliseconds * 20 + 5)
            let parked = world.count(in: "chard.waiting.")
            Self.send(1, of: "small", milliseconds: milliseconds, to: world)
            world.run(until: milliseconds * 50 + 5)
            return (world.labels, parked)
        }
        // Alone, it has used both slots without a gap.
        #expect(labels.count == 101)
        // Quick tasks are fetched ahead, one for each slot at most.
        #expect(milliseconds == 20 ? (56...57).contains(parked) : parked == 58)
        #expect(labels.firstIndex(of: "small") == 42)
    }

    @Test(arguments: [(1.0, 1), (3, 1), (0.5, 2)]) func runTimeIsSharedByWeight(
        weight: Double,
        workers: Int
    ) async throws {
        let (starts, labels) = try await VirtualClock.onThread {
            let world = try TimedWorld(slots: 2, fair: Fairness(key: "x", weights: ["long": weight]))
            for _ in 1..<workers { try world.addWorker() }
            Self.send(60, of: "long", milliseconds: 2000, to: world)
            Self.send(500 * workers, of: "short", milliseconds: 100, to: world)
            world.run(until: 34_000)
            return (world.starts, world.labels)
        }
        // Long tasks have all slots until the backlog is noticed.
        func runTime(of name: String, each time: Double) -> Double {
            zip(starts, labels).filter { $0.0 >= 2000 && $0.1 == name }.reduce(0) { $0 + min(time, 34_000 - $1.0) }
        }
        let long = runTime(of: "long", each: 2000)
        let short = runTime(of: "short", each: 100)
        #expect(abs(long / (long + short) / (weight / (weight + 1)) - 1) < 0.1, "\(long) to \(short)")
    }

    @Test func priorityComesFirst() async throws {
        let labels = try await VirtualClock.onThread {
            let world = try TimedWorld(slots: 1, maxPriority: 9, fair: Fairness(key: "x"))
            Self.send(20, of: "urgent", milliseconds: 1000, to: world, priority: 9)
            Self.send(20, of: "other", milliseconds: 1000, to: world, priority: 1)
            world.run(until: 40_000)
            return world.labels
        }
        #expect(labels == Array(repeating: "urgent", count: 20) + Array(repeating: "other", count: 20))
    }

    @Test(arguments: [1, 2]) func anUrgentTaskPassesTheBacklogsOfManyCustomers(workers: Int) async throws {
        let labels = try await VirtualClock.onThread {
            let world = try TimedWorld(slots: 1, maxPriority: 9, fair: Fairness(key: "x"))
            for _ in 1..<workers { try world.addWorker() }
            for number in 0..<30 { Self.send(10, of: "c\(number)", milliseconds: 2000, to: world) }
            world.run(until: 20_500)
            let before = world.labels.count
            Self.send(6, of: "c0", milliseconds: 2000, to: world, priority: 9)
            world.run(until: 40_000)
            return world.labels.dropFirst(before).prefix(6)
        }
        #expect(labels.allSatisfy { $0 == "c0" })
    }

    @Test(arguments: [true, false]) func aBacklogStaysInItsQueue(hasTTL: Bool) async throws {
        let parked = try await VirtualClock.onThread {
            // Without a TTL, the reason is that no task has the key.
            let world = try TimedWorld(
                slots: 1,
                fair: Fairness(key: hasTTL ? "x" : "tenant_id"),
                arguments: hasTTL ? ["x-message-ttl": .integer(60_000)] : [:]
            )
            Self.send(50, of: "big", milliseconds: 1000, to: world)
            world.run(until: 10_000)
            return world.count(in: "chard.waiting.")
        }
        #expect(parked == 0)
    }

    @Test(arguments: 0..<5) func aLimitKeepsItsOrderInABoundedQueue(seed: Int) async throws {
        let labels = try await VirtualClock.onThread {
            let world = try TimedWorld(
                slots: 1,
                fair: Fairness(key: "cost"),
                arguments: ["x-max-length": .integer(1000)]
            ) { task, _ in task.flow.throttle = .on(Throttle("5/s")) }
            for number in 0..<40 {
                world.send(TimedTask(x: .string("\(number)"), cost: 1, milliseconds: 100 + 30 * seed))
                world.run(until: max(0, number - 15) * 150)
            }
            world.run(until: 20_000)
            return world.labels
        }
        #expect(labels == (0..<40).map(String.init))
    }

    @Test(arguments: [(1, 50, "worker"), (8, 2, "slot")])
    func aLimitIsTheReasonOnlyIfItIsReached(slots: Int, limit: Int, reason: String) async throws {
        let reasons = try await VirtualClock.onThread {
            let world = try TimedWorld(slots: slots, fair: Fairness(key: "x")) { task, _ in
                task.flow.concurrency = .on(ConcurrencyLimit(limit))
            }
            Self.send(100, of: "big", milliseconds: 1000, to: world)
            world.run(until: 10_500)
            let found = Mutex<[String]>([])
            world.perform { celery in
                let lines = try await FlowControl(celery).lines()
                found.withLock { $0 = lines.map(\.reason.rawValue) }
            }
            return found.withLock { $0 }
        }
        #expect(reasons == [reason])
    }

    @Test func tasksWithoutFairnessCompeteAsOneCustomer() async throws {
        let labels = try await VirtualClock.onThread {
            let world = try TimedWorld(slots: 1) { task, _ in task.flow.fair = .on(Fairness(key: "x")) }
            for name in ["a", "b"] { Self.send(20, of: name, milliseconds: 1000, to: world) }
            for _ in 0..<20 { world.send(plain: PlainTask(work: 1)) }
            world.run(until: 30_500)
            return world.labels.dropFirst()
        }
        #expect(["a", "b", "plain"].map { name in labels.count { $0 == name } } == [10, 10, 10])
    }

    @Test func aStreamOfNewCustomersStarvesNobody() async throws {
        let labels = try await VirtualClock.onThread {
            let world = try TimedWorld(slots: 1, fair: Fairness(key: "x"))
            Self.send(50, of: "big", milliseconds: 100, to: world)
            world.run(until: 550)
            Self.send(1, of: "first", milliseconds: 100, to: world)
            for number in 0..<60 {
                Self.send(1, of: "new\(number)", milliseconds: 100, to: world)
                world.run(until: 650 + number * 100)
            }
            return world.labels.dropFirst(6)
        }
        #expect(labels.count { $0 == "big" } >= 5)
    }

    @Test(arguments: [true, false]) func dueTasksTakeTurnsWithTheirCustomersBacklog(isThrottle: Bool) async throws {
        let labels = try await VirtualClock.onThread {
            let world = try TimedWorld(slots: 1) { task, _ in
                if isThrottle { task.flow.throttle = .on(Throttle("1/s")) }
                if !isThrottle { task.flow.fair = .on(Fairness(key: "work")) }
            }
            var options = SendOptions()
            options.countdown = .seconds(3)
            for _ in 0..<40 { world.send(TimedTask(x: "due", milliseconds: 900), options) }
            Self.send(40, of: "queued", milliseconds: 900, to: world)
            world.run(until: 30_000)
            return world.labels.suffix(20)
        }
        #expect(labels.count { $0 == "due" } == 10)
    }

    @Test func nothingIsMovedWithoutABacklog() async throws {
        let (count, parked) = try await VirtualClock.onThread {
            let world = try TimedWorld(slots: 2, fair: Fairness(key: "x"))
            var parked = 0
            for round in 1...30 {
                Self.send(4, of: "one", milliseconds: 30, to: world)
                world.run(until: round * 170 - 130)
                parked += world.count(in: "chard.waiting.")
                world.run(until: round * 170)
            }
            return (world.starts.count, parked)
        }
        #expect(count == 120 && parked == 0)
    }

    /// The limit is what is scarce then, and slots are free.
    @Test(arguments: [true, false]) func aSharedLimitIsSharedFairly(isThrottle: Bool) async throws {
        let (starts, labels) = try await VirtualClock.onThread {
            let world = try TimedWorld(slots: 8, fair: Fairness(key: "x")) { task, _ in
                if isThrottle { task.flow.throttle = .on(Throttle("1/s")) }
                if !isThrottle { task.flow.concurrency = .on(ConcurrencyLimit(1)) }
            }
            for name in ["a", "b", "c"] { Self.send(10, of: name, milliseconds: 1000, to: world) }
            world.run(until: 31_000)
            return (world.starts, world.labels)
        }
        #expect(labels.count == 30)
        #expect(zip(starts, starts.dropFirst()).allSatisfy { (1000...1020).contains($1 - $0) })
        #expect(["a", "b", "c"].map { name in labels[1...12].count { $0 == name } } == [4, 4, 4])
    }
}
