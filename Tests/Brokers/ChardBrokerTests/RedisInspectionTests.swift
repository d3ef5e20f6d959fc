import ChardRedis
import Testing

@testable import ChardRedisBroker

@Suite struct RedisInspectionTests {
    private func add(_ trends: inout RedisQueueTrends, at now: Double, _ queue: RedisReading.Queue) -> QueueMetrics {
        trends.add([queue], at: now)[0]
    }

    @Test func ratesComeFromTheLastTenSeconds() {
        var trends = RedisQueueTrends()
        #expect(add(&trends, at: 0, .init(name: "q", ready: 0, finished: 500)).finishRate == nil)
        #expect(add(&trends, at: 5, .init(name: "q", ready: 0, finished: 1000)).finishRate == 100)
        _ = add(&trends, at: 10, .init(name: "q", ready: 50, finished: 1100))
        let metrics = add(&trends, at: 15, .init(name: "q", ready: 90, held: 10, finished: 1200))
        #expect(metrics.finishRate == 20)
        #expect(metrics.deliveryRate == 21)
        #expect(metrics.arrivalRate == 30)
    }

    @Test func aPurgeOrAResetCounterGivesNoNegativeRate() {
        var trends = RedisQueueTrends()
        _ = add(&trends, at: 0, .init(name: "q", ready: 100, finished: 7))
        #expect(add(&trends, at: 10, .init(name: "q", ready: 0, finished: 7)).arrivalRate == 0)
        #expect(add(&trends, at: 20, .init(name: "q", ready: 0, finished: 0)).finishRate == nil)
    }

    @Test func aMessageWaitsForAsLongAsItStaysAtTheFrontOfItsList() {
        var trends = RedisQueueTrends()
        #expect(add(&trends, at: 0, .init(name: "q", ready: 2, heads: ["high": 1, "low": 2])).observedWait == 0)
        #expect(add(&trends, at: 30, .init(name: "q", ready: 2, heads: ["high": 3, "low": 2])).observedWait == 30)
        #expect(add(&trends, at: 40, .init(name: "q", ready: 2, heads: ["high": 3, "low": 4])).observedWait == 10)
        #expect(add(&trends, at: 50, .init(name: "q", ready: 1, overdue: 7)).observedWait == 7)
        #expect(add(&trends, at: 60, .init(name: "q", ready: 0)).observedWait == nil)
    }

    @Test func theServersState() {
        let lines = [
            "# Server", "redis_version:7.2.4", "valkey_version:8.1.1", "used_memory:1100",
            "mem_not_counted_for_evict:100", "maxmemory:1000", "maxmemory_policy:noeviction", "aof_enabled:0",
        ]
        var server = RedisServerState(info: .string(Array(lines.joined(separator: "\r\n").utf8)))
        #expect(server.version == "Valkey 8.1.1" && server.hasAppendOnlyFile == false)
        #expect(server.isFull && !server.mayEvictQueues)
        server.evictionPolicy = "allkeys-lru"
        #expect(!server.isFull && server.mayEvictQueues)
        server.memoryLimit = nil
        #expect(!server.mayEvictQueues)

        let denied = RedisServerState(info: .error("NOPERM"))
        #expect(denied.problem == "NOPERM" && denied.memoryUsed == nil && denied.evictedKeys == nil)
    }
}
