import CeleryProtocol
import ChardTestClock
import Testing

@testable import ChardClient
@testable import ChardEngine

/// Duplicates while workers are down, beside workers that are not Chard's, and across an upgrade.
struct DuplicateTimingTests {
    private static let original = "00000000-0000-0000-0000-000000000001"

    /// With a rule that is set at run time, the producer sends every duplicate.
    private static func world(_ rule: String) throws -> TimedWorld {
        let world = try TimedWorld()
        world.perform { try await FlowControl($0).set(TimedTask.name, to: rule) }
        world.run(until: 2000)
        return world
    }

    private static func send(_ id: String, _ value: CeleryValue = 1, headers: CeleryMap = [:], to world: TimedWorld) {
        world.perform { celery in
            var options = SendOptions()
            options.id = id
            options.headers = headers
            try await celery.send(TimedTask.name, kwargs: ["work": 0, "retries": 0, "x": value], options)
        }
    }

    /// As a worker leaves it when the task's retry waits in the broker.
    private static func claim(_ key: String, for id: String, in world: TimedWorld) {
        world.perform { celery in
            let claim = Claim.waiting(id, in: "q", delay: .seconds(5))
            let hour = Duration.seconds(3600)
            _ = try await celery.holdStore?.swapClaim(
                "timed\t\(key)",
                from: nil,
                to: claim,
                lifetime: hour,
                listedFor: hour
            )
        }
    }

    private static func store(_ status: TaskState, of id: String, in world: TimedWorld) {
        let document = ResultDocument(taskID: id, status: status, result: Array("null".utf8))
        world.perform { try await $0.resultStore?.store(document) }
    }

    @Test(arguments: [TaskState.success, .failure, .revoked])
    func anotherWorkerAnswersTheDuplicatesOfATaskThatEndedElsewhere(end: TaskState) async throws {
        let (states, starts) = try await VirtualClock.onThread {
            let world = try Self.world("unique: {key: x}")
            Self.claim("x=1", for: Self.original, in: world)
            Self.send("duplicate", to: world)
            world.crash()
            try world.addWorker()
            world.run(until: 60_000)
            let before = world.state(of: "duplicate")
            Self.store(end, of: Self.original, in: world)
            world.run(until: 70_000)
            return ([before, world.state(of: "duplicate")], world.starts)
        }
        #expect(states == [nil, end] && starts.isEmpty)
    }

    @Test func aDuplicateIsRevokedIfItsOriginalNeverHasAResult() async throws {
        let states = try await VirtualClock.onThread {
            let world = try Self.world("unique: {key: x}")
            Self.claim("x=1", for: Self.original, in: world)
            Self.send("duplicate", to: world)
            return try [5, 6].map { days in
                world.crash()
                world.run(until: days * 86_400_000 + 10_000)
                try world.addWorker()
                world.run(until: days * 86_400_000 + 20_000)
                return world.state(of: "duplicate")
            }
        }
        #expect(states == [nil, .revoked])
    }

    @Test func theStateOfAnEarlierRunIsNotSharedWhileTheTaskRuns() async throws {
        let states = try await VirtualClock.onThread {
            let world = try Self.world("unique: true")
            Self.store(.failure, of: Self.original, in: world)
            for id in [Self.original, "duplicate"] {
                var options = SendOptions()
                options.id = id
                world.send(TimedTask(work: 60), options)
            }
            return [50_000, 70_000].map { time in
                world.run(until: time)
                return world.state(of: "duplicate")
            }
        }
        #expect(states == [nil, .success])
    }

    @Test(arguments: [5000, 30_000, 600_000]) func oneMemberOfABurstRunsAfterARestart(downUntil: Int) async throws {
        let (starts, states) = try await VirtualClock.onThread {
            let world = try Self.world("debounce: 2s")
            for number in 1...3 {
                Self.send("m\(number)", to: world)
                world.run(until: 2000 + number * 100)
            }
            world.crash()
            world.run(until: downUntil)
            try world.addWorker()
            world.run(until: downUntil + 30_000)
            return (world.starts, (1...3).map { world.state(of: "m\($0)") })
        }
        #expect(starts == [Double(downUntil)] && states == [.success, .success, .success])
    }

    @Test(arguments: [(members: 3, start: 8000.0), (members: 6, start: 10_000.0)])
    func eachMemberRestartsTheWaitUntilAtMost(members: Int, start: Double) async throws {
        let starts = try await VirtualClock.onThread {
            let world = try Self.world("debounce: {wait: 3s, at_most: 8s}")
            for number in 1...members {
                Self.send("m\(number)", to: world)
                world.run(until: 2000 + number * 1500)
            }
            world.run(until: 60_000)
            return world.starts
        }
        #expect(starts == [start])
    }

    @Test func theSpareRunsIfTheLastMemberIsLost() async throws {
        let starts = try await VirtualClock.onThread {
            let world = try Self.world("debounce: 2s")
            Self.send("spare", to: world)
            world.perform { celery in
                let last = BurstMember(name: "lost", round: 0, channel: "", place: 0)
                _ = try await celery.holdStore?.burst("timed\t", last, Debounce(.seconds(2)))
            }
            world.run(until: 60_000)
            return world.starts
        }
        #expect(starts.count == 1 && starts.allSatisfy { (14_000...17_000).contains($0) })
    }

    /// Format 3 had these in one burst, under a key without the tenant.
    @Test func membersOfABurstWithAnOldKeyAreNotDropped() async throws {
        let starts = try await VirtualClock.onThread {
            let world = try Self.world("debounce: {key: x, wait: 2s}")
            for (id, tenant) in [("a", 7), ("b", 8), ("c", 7)] {
                Self.send(
                    id,
                    headers: ["tenant_id": .int(tenant), "x-chard-burst": .string("1000 \(id)\t0")],
                    to: world
                )
            }
            world.run(until: 30_000)
            return world.starts
        }
        #expect(starts.count == 3)
    }

    @Test func aClaimOfFormat3WithATypedValueStillHolds() async throws {
        let (state, starts) = try await VirtualClock.onThread {
            let world = try Self.world("unique: {key: x}")
            Self.claim(#"x={"__type__": "date", "__value__": "2026-01-02"}"#, for: Self.original, in: world)
            Self.send("duplicate", .date("2026-01-02"), to: world)
            Self.store(.success, of: Self.original, in: world)
            world.run(until: 30_000)
            return (world.state(of: "duplicate"), world.starts)
        }
        #expect(state == .success && starts.isEmpty)
    }

    /// An upgrade changes the keys of typed values as a new rule changes all keys.
    @Test func tasksThatAreParkedUnderAnOldKeyRun() async throws {
        let starts = try await VirtualClock.onThread {
            let world = try Self.world("concurrency: {limit: 1, key: work}")
            for _ in 0..<4 { world.send(TimedTask(work: 5)) }
            world.run(until: Int(world.clock.elapsed) + 2000)
            #expect(world.count(in: "chard.waiting.") == 3)
            world.perform { try await FlowControl($0).set(TimedTask.name, to: "concurrency: {limit: 1, key: retries}") }
            world.run(until: 60_000)
            return world.starts
        }
        #expect(starts.count == 4 && zip(starts, starts.dropFirst()).allSatisfy { $1 - $0 >= 5000 })
    }

    @Test func aProducerDropsNothingUnderARuleThatWasTurnedOff() async throws {
        let starts = try await VirtualClock.onThread {
            let world = try TimedWorld { task, _ in task.flow.unique = .on(Uniqueness()) }
            world.perform { try await FlowControl($0).set(TimedTask.name, to: "unique: none") }
            world.run(until: 2000)
            world.perform { try await $0.send([TimedTask(), TimedTask()]) }
            world.run(until: 3000)
            return world.starts
        }
        #expect(starts.count == 2)
    }
}
