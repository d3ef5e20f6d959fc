import ChardHTTP
import ChardIO
import Testing

@testable import ChardEngine

/// Which of a worker's calls gets the next turn.
struct TurnQueueTests {
    private let now = MonotonicTime(nanoseconds: 1)
    private let one = ServerChoice("model m", at: [ServerChoice.Server(name: "one", maxCalls: 1)])
    private let both = ServerChoice("model m", at: ["one", "two"].map { ServerChoice.Server(name: $0, maxCalls: 1) })

    private func claim(priority: Int = 0) -> TurnQueue.Claim {
        TurnQueue.Claim(queue: "q", priority: priority, share: Share(key: nil))
    }

    @Test func theHighestPriorityGoesFirstAndTheLowestGetsAShare() {
        var queue = TurnQueue()
        let priority = { (id: Int) in id == 0 ? 3 : 10 }
        for id in 0..<40 { queue.add(id, one, claim(priority: priority(id)), mayWait: true, now: now) }
        for _ in 0..<40 {
            queue.grant(5, at: "one", now: now)
            queue.end(claim(), at: "one", now: now)
        }
        #expect(queue.answers.map(\.id) == Array(1...32) + [0] + Array(33..<40))
    }

    @Test func aRepeatedClaimKeepsItsPlace() {
        var queue = TurnQueue()
        for id in 0..<3 { queue.add(id, one, claim(), mayWait: true, now: now.advanced(by: .seconds(2 * id))) }
        var repeated = claim()
        repeated.since = now.advanced(by: .seconds(1))
        queue.add(3, one, repeated, mayWait: true, now: now.advanced(by: .seconds(9)))
        for _ in 0..<4 {
            queue.grant(1, at: "one", now: now)
            queue.end(claim(), at: "one", now: now)
        }
        #expect(queue.answers.map(\.id) == [0, 3, 1, 2])
    }

    @Test func aCallTakesTheFirstFreeTurnOfItsServers() {
        var queue = TurnQueue()
        for id in 0..<3 { queue.add(id, both, claim(), mayWait: true, now: now) }
        for name in ["one", "two"] {
            queue.grant(1, at: name, now: now)
            queue.deny(at: name, now: now)
        }
        queue.end(claim(), at: "two", now: now)
        queue.grant(1, at: "two", now: now)
        #expect(queue.answers.map(\.server) == ["one", "two", "two"])
        #expect(queue.waits.isEmpty)
    }

    @Test func aCallThatMayNotWaitEndsWithItsDenial() {
        var queue = TurnQueue()
        queue.add(0, one, claim(), mayWait: false, now: now)
        queue.deny(at: "one", now: now)
        queue.withdraw(0)
        #expect(queue.answers.map(\.server) == [nil])
        #expect(queue.request(for: "one", of: "w", now: now).wanted == 0)
    }
}
