import Testing

@testable import ChardAlerts

/// What the gatherer remembers of Redis between two looks.
@Suite struct AlertMemoryTests {
    @Test func replicaThatStopsFallsBehindAlsoWhenItsMasterForgetsIt() {
        var memory = ReplicaMemory()
        let present = "role:master\r\nslave0:ip=10.0.0.7,port=6379,state=online,offset=10,lag=1\r\n"
        let first = memory.update(present, now: 100)
        #expect(first == [.init(address: "10.0.0.7:6379", lag: 1)])
        let gone = memory.update("role:master\r\nconnected_slaves:0\r\n", now: 160)
        #expect(gone == [.init(address: "10.0.0.7:6379", lag: 61, isGone: true)])
        let back = memory.update(present, now: 200)
        #expect(back.map(\.isGone) == [false])
        let forgotten = memory.update("", now: 200 + ReplicaMemory.memory + 1)
        #expect(forgotten.isEmpty)
    }

    @Test func aNewAddressTakesThePlaceOfOneMissingReplica() {
        var memory = ReplicaMemory()
        func gone(with hosts: String..., at time: Double) -> [String] {
            let info = hosts.map { "slave0:ip=\($0),port=1,lag=0\r\n" }.joined()
            return memory.update(info, now: time).filter { $0.lag > 0 }.map(\.address)
        }
        #expect(gone(with: "a", "b", at: 0) == [])
        #expect(gone(at: 20) == ["a:1", "b:1"])
        #expect(gone(with: "c", at: 40) == ["b:1"])
        #expect(gone(with: "c", at: 60) == ["b:1"])
        #expect(gone(with: "a", "c", at: 80) == [])
        #expect(gone(with: "c", at: 100) == ["a:1"])
    }

    @Test(arguments: [
        "slave0", "slave0:", "slave0:ip=1", "slave0:ip=1,port=2,lag=nan", "slave0:=,=", "slave:a:b",
        "master_link_down_since_seconds:", "master_link_down_since_seconds:nan", "master_link_down_since_seconds:x",
    ])
    func oddAnswersDoNotTrap(text: String) {
        var memory = ReplicaMemory()
        let found = memory.update(text, now: 1)
        #expect(found.allSatisfy { $0.lag >= 0 })
    }

    @Test func cacheCountsOverItsWindow() {
        var memory = CacheMemory()
        let found = [(0, 0, 0.0), (10, 10, 0), (30, 15, 50), (40, 15, 160), (1, 0, 170)].map {
            memory.update(requests: $0, hits: $1, now: $2, window: 100)
        }
        // Before the first request nobody counts; at the end Redis has lost its data.
        #expect(
            found == [
                nil, .init(requests: 0, hits: 0), .init(requests: 20, hits: 5), .init(requests: 10, hits: 0),
                .init(requests: 0, hits: 0),
            ]
        )
    }
}
