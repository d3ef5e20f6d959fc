import ChardTestSettings
import Testing

@testable import ChardClient
@testable import ChardConfig
@testable import ChardSettings

struct HoldStoreTests {
    private static let hour = Duration.seconds(3600)

    @Test(arguments: StoreUnderTest.available) func aFreeSlotGoesToTheFirstInLine(kind: StoreUnderTest) async throws {
        try await kind.use { (store, _, queue) async throws in
            let line = FlowLine.limit(task: queue, key: "")
            func take(_ token: String, isFirst: Bool = false) async throws -> SlotAcquisition {
                var request = SlotRequest(token: token, line: line, queue: queue, limit: 1)
                request.isFirst = isFirst
                return try await store.take(request)
            }
            #expect(try await take("a") == .unknown)
            try await store.open(queue, holdingQueues: 0, filled: [], hasLostData: false)
            #expect(try await take("a") == .taken)
            #expect(try await take("b") == .full)
            let holdingQueue = try await store.holdingQueue(of: line, in: queue)
            #expect(try await store.queuesWithParkedTasks().contains(queue))
            #expect(try await store.free("a", line, of: queue) == holdingQueue)
            #expect(try await take("newcomer") == .behind(holdingQueue))
            #expect(try await take("b", isFirst: true) == .taken)
        }
    }

    @Test(arguments: StoreUnderTest.available) func queuesTakeTurnsAtOneLimit(kind: StoreUnderTest) async throws {
        try await kind.use { (store, _, name) async throws in
            let line = FlowLine.limit(task: name, key: "")
            let first = name + "1"
            let second = name + "2"
            func take(_ queue: String) async throws -> Bool {
                var request = SlotRequest(token: queue, line: line, queue: queue, limit: 1)
                request.isFirst = true
                return try await store.take(request) == .taken
            }
            for queue in [first, second] {
                try await store.open(queue, holdingQueues: 0, filled: [], hasLostData: false)
            }
            let end = ContinuousClock.now + .seconds(60)
            // The first queue always asks first.
            while try await take(first), ContinuousClock.now < end {
                #expect(try await !take(second))
                try await Task.sleep(for: .milliseconds(100))
                try await store.free(first, line, of: first)
            }
            #expect(try await take(second))
            try await store.free(second, line, of: second)
            #expect(try await take(first))
        }
    }

    @Test(arguments: StoreUnderTest.available) func aLineStaysOpenWhileAWorkerHoldsItsMessage(
        kind: StoreUnderTest
    ) async throws {
        try await kind.use { (store, _, queue) async throws in
            let held = FlowLine.rate(task: "held")
            let done = FlowLine.rate(task: "done")
            try await store.parked(in: 0, held, of: queue, isHeld: true)
            #expect(try await !store.left(0, held, of: queue))
            try await store.parked(in: 1, done, of: queue, isHeld: false)
            #expect(try await store.left(1, done, of: queue))
            #expect(try await store.closedHoldingQueues(of: queue) == [1])
            #expect(try await store.closedHoldingQueues(of: queue) == nil)
        }
    }

    @Test(arguments: StoreUnderTest.available) func keysGetABoundedSetOfHoldingQueues(kind: StoreUnderTest) async throws
    {
        try await kind.use { (store, _, queue) async throws in
            func assign(_ key: Int, usesReserve: Bool = false) async throws -> Int? {
                let line = FlowLine.limit(task: "t", key: "\(key)")
                return try await store.holdingQueueIfFree(of: line, in: queue, usesReserve: usesReserve)
            }
            let usual = HoldLimits.holdingQueuesOfLimits
            let withReserve = HoldLimits.holdingQueuesWithReserve
            for key in 0..<usual { #expect(try await assign(key) == key) }
            #expect(try await assign(usual) == nil)
            #expect(try await assign(7) == 7)

            for key in usual..<withReserve { #expect(try await assign(key, usesReserve: true) == key) }
            #expect(try await assign(withReserve, usesReserve: true) == nil)
            #expect(try await store.holdingQueue(of: .overflow(task: "t"), in: queue) == withReserve)
        }
    }

    @Test(arguments: StoreUnderTest.available) func onlyTheExpectedClaimIsReplaced(kind: StoreUnderTest) async throws {
        try await kind.use { (store, _, key) async throws in
            func swap(_ old: Claim?, _ new: Claim) async throws -> ClaimSwap {
                try await store.swapClaim(key, from: old, to: new, lifetime: Self.hour, listedFor: Self.hour)
            }
            let first = Claim(id: "a", token: "1", state: .running)
            let second = Claim.waiting("b", in: "q", delay: .seconds(5))
            #expect(try await swap(first, first) == .found(nil))
            #expect(try await swap(nil, first) == .swapped)
            #expect(try await swap(nil, second) != .swapped)
            #expect(try await swap(first, second) == .swapped)
            let stored = try #require(try await store.claim(key))
            #expect((stored.id, stored.state, stored.queue, stored.delay) == ("b", .waiting, "q", .seconds(5)))
            #expect(try await store.claimKeys(from: 0, count: 100_000).contains(key))
            try await store.releaseWaitingClaim(key, of: "a")
            #expect(try await store.claim(key)?.state == .waiting)
            try await store.releaseWaitingClaim(key, of: "b")
            #expect(try await store.claim(key)?.state == .released)
            #expect(try await !store.claimKeys(from: 0, count: 100_000).contains(key))
        }
    }

    /// Format 2 stored a claim as the holder's id, under the key that locks still use.
    @Test(arguments: StoreUnderTest.available.filter { $0 == .redis })
    func aClaimOfFormat2StillHolds(kind: StoreUnderTest) async throws {
        try await kind.use { (store, _, key) async throws in
            #expect(try await store.lock(key, for: "old", Self.hour))
            let claim = try #require(try await store.claim(key))
            #expect((claim.id, claim.standing(under: Uniqueness())) == ("old", .heldIfUnfinished))
            try await store.releaseWaitingClaim(key, of: "old")
            #expect(try await store.claim(key)?.standing(under: Uniqueness()) == .free)
        }
    }

    /// A worker asks for several tasks at once, and the request for the last may be the first to arrive.
    @Test(arguments: StoreUnderTest.available) func theLastOfABurstRuns(kind: StoreUnderTest) async throws {
        try await kind.use { (store, _, key) async throws in
            func ask(
                _ name: String,
                _ place: UInt64 = 0,
                from channel: String = "one",
                wait: Duration = Self.hour
            ) async throws -> BurstTurn {
                let member = BurstMember(name: name, round: place == 0 ? 1 : 0, channel: channel, place: place)
                return try await store.burst(key, member, Debounce(wait))
            }
            #expect(try await ask("second", 2).waits)
            #expect(try await ask("first", 1, wait: .zero).waits, "it came earlier, so it does not end the burst")
            #expect(try await ask("tenth", 10).waits)
            #expect(try await ask("first") == .after("second"))
            #expect(
                try await ask("elsewhere", 3, from: "another", wait: .zero) == .run,
                "places of two channels tell nothing"
            )
            #expect(try await ask("tenth") == .after("elsewhere"))
            #expect(try await ask("late", 2, from: "another").waits, "that burst is over")
        }
    }

    @Test(arguments: StoreUnderTest.available) func theSpareTakesThePlaceOfARevokedLastTask(
        kind: StoreUnderTest
    ) async throws {
        try await kind.use { (store, _, key) async throws in
            for (place, name) in [(1, "a"), (3, "c"), (2, "b")] {
                _ = try await store.burst(
                    key,
                    BurstMember(name: name, round: 0, channel: "", place: UInt64(place)),
                    Debounce(Self.hour)
                )
            }
            #expect(try await store.leaveBurst(key, member: "c") == "b")
            #expect(try await store.leaveBurst(key, member: "a") == "b")
            #expect(try await store.leaveBurst(key, member: "b") == nil)
        }
    }

    /// Two workers that answer at once must not remove a follower that came in between.
    @Test(arguments: StoreUnderTest.available) func followersWaitUntilTheyAreAnswered(kind: StoreUnderTest) async throws
    {
        try await kind.use { (store, _, id) async throws in
            func follow(_ name: String, after other: String = "") async throws -> Following {
                try await store.follow(id + other, Follower(id: id + name), for: Self.hour)
            }
            for name in ["a", "b"] { #expect(try await follow(name) == .added) }
            #expect(try await follow("", after: "a") == .forwarded(to: id))
            let first = try await store.followers(of: id)
            let second = try await store.followers(of: id)
            #expect(try await !store.answered(first, of: id))
            #expect(try await follow("c") == .added)
            #expect(try await store.answered(second, of: id))
            #expect(try await store.followers(of: id) == [id + "c"])
            try await store.close(id, succeeded: true, for: Self.hour)
            #expect(try await follow("d").summary == "ended true")
            #expect(try await !store.answered([id + "c"], of: id))
        }
    }

    @Test(arguments: StoreUnderTest.available) func aTaskIsListedWhileItHasFollowers(kind: StoreUnderTest) async throws
    {
        try await kind.use { (store, _, name) async throws in
            let tasks = ["alone", "loud", "silent", "later"].map { FollowedTask(task: "t", id: name + $0) }
            for task in tasks.dropFirst() { _ = try await store.follow(task.id, Follower(id: name), for: Self.hour) }
            #expect(try await store.dueOriginals(in: name) == nil)
            try await store.watchOriginal(tasks[3], in: name, after: Self.hour, isSilent: false)
            #expect(try await store.dueOriginals(in: name)?.isEmpty == true)
            for task in tasks {
                try await store.watchOriginal(task, in: name, after: .zero, isSilent: task == tasks[2])
            }
            let due = try #require(try await store.dueOriginals(in: name))
            #expect(due.map(\.original) == [tasks[1], tasks[2]] && due.map(\.isOverdue) == [false, true])
            #expect(try await !store.unwatchOriginal(tasks[1], in: name))
            #expect(try await !store.answered([name], of: tasks[1].id))
            #expect(try await store.unwatchOriginal(tasks[1], in: name))
        }
    }

    @Test(arguments: StoreUnderTest.available) func theSpareWaitsSeveralTimesForALateMember(
        kind: StoreUnderTest
    ) async throws {
        try await kind.use { (store, _, key) async throws in
            func ask(_ name: String, round: Int) async throws -> BurstTurn {
                let member = BurstMember(name: name, round: round, channel: name, place: 0)
                return try await store.burst(key, member, Debounce(.milliseconds(50)))
            }
            #expect(try await ask("unknown", round: 2) == .run)
            for name in ["spare", "last"] { #expect(try await ask(name, round: 0).waits) }
            var waits: [Int] = []
            while case .wait(let time, _) = try await ask("spare", round: 1), waits.count < 100_000 {
                waits.append(time.milliseconds)
            }
            #expect(waits.suffix(BurstMember.lateWaits) == [250, 500, 1000, 2000, 4000, 4000])
            #expect(try await ask("last", round: 1) == .run)
        }
    }

    @Test(.enabled(if: StoreUnderTest.available.count == 2, ServersUnderTest.reason), arguments: 0..<20)
    func randomRequestsGetTheSameReplies(seed: Int) async throws {
        // Replies are comparable only while no lease has expired, so a stalled attempt is repeated.
        for _ in 0..<5 {
            let start = ContinuousClock.now
            let memory = try await StoreUnderTest.memory.use { store, _, name in
                try await Self.replies(store, name, seed)
            }
            let redis = try await StoreUnderTest.redis.use { store, _, name in try await Self.replies(store, name, seed)
            }
            guard start.duration(to: .now) < HoldLimits.lease else { continue }
            #expect(memory == redis)
            return
        }
        Issue.record("Redis took more than \(HoldLimits.lease) five times")
    }

    private static func replies(_ store: any HoldStore, _ name: String, _ seed: Int) async throws -> [String] {
        var state = UInt64(seed)
        func pick<Value>(_ values: Value...) -> Value {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return values[Int(state >> 33) % values.count]
        }
        var replies: [String] = []
        for queue in ["q", "r"] { try await store.open(name + queue, holdingQueues: 2, filled: [], hasLostData: false) }
        for step in 0..<120 {
            let who = name + pick("a", "b", "c")
            let other = name + pick("a", "b", "c")
            let queue = name + pick("q", "r")
            let line = FlowLine.limit(task: name, key: pick("x", "y"))
            let limit = pick(1, 2)
            let holdingQueue = pick(0, 1)
            func claim() -> Claim { Claim(id: who, token: pick("1", "2"), state: pick(.waiting, .running, .succeeded)) }
            let reply: Any
            switch pick(0, 0, 1, 1, 2, 3, 4, 5, 5, 5, 6, 7, 8, 9) {
            case 0:
                var request = SlotRequest(token: who, line: line, queue: queue, limit: limit)
                // The turns of two queues depend on the time.
                request.isFirst = pick(true, false)
                request.queue = name + "q"
                reply = try await store.take(request)
            case 1: reply = try await store.free(who, line, of: queue) ?? -1
            case 2: reply = try await store.parked(in: holdingQueue, line, of: queue, isHeld: false)
            case 3: reply = try await store.left(holdingQueue, line, of: queue)
            case 4:
                reply =
                    try await store.swapClaim(
                        name,
                        from: pick(nil, claim()),
                        to: claim(),
                        lifetime: hour,
                        listedFor: .zero
                    ) == .swapped
            case 5:
                let member = BurstMember(
                    name: who,
                    round: pick(0, 0, 1, 2),
                    channel: pick("1", "2"),
                    place: UInt64(step + pick(0, 9))
                )
                let turn = try await store.burst(name, member, Debounce(pick(hour, hour, .zero)))
                reply = turn.waits ? "waits" : "\(turn)"
            case 6: reply = try await store.leaveBurst(name, member: who) ?? "none"
            case 7:
                reply = (
                    try await store.follow(who, Follower(id: other), for: hour).summary,
                    try await store.followers(of: who)
                )
            case 8: reply = try await store.close(who, succeeded: pick(true, false), for: hour)
            default: reply = try await store.lock(name + "lock", for: who, hour)
            }
            replies.append("\(step) \(reply)".replacing(name, with: ""))
        }
        return replies
    }
}

extension Following {
    fileprivate var summary: String { if case .ended(let end) = self { "ended \(end.succeeded)" } else { "\(self)" } }
}

extension BurstTurn {
    fileprivate var waits: Bool { if case .wait = self { true } else { false } }
}
