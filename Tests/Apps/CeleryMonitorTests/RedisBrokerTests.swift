import CeleryProtocol
import ChardBroker
import ChardRedisBroker
import OrderedCollections
import Testing

@testable import CeleryMonitor
@testable import ChardAlerts
@testable import ChardMonitorModel

/// What the monitor makes of a Redis broker, which does not see Celery's workers.
@Suite struct RedisBrokerTests {
    private static let now = FindingsTests.now

    /// The queue `orders` has five messages, and the Celery worker `w@a` reports that it consumes it.
    private func situation(
        chardConsumers: Int = 0,
        server change: (inout RedisServerState) -> Void = { _ in },
        _ prepare: (inout Situation) -> Void = { _ in }
    ) -> Situation {
        var situation = FindingsTests.situation(prepare)
        var server = RedisServerState()
        change(&server)
        var queue = QueueMetrics(name: "orders")
        queue.ready = 5
        queue.unacknowledged = 0
        queue.consumers = chardConsumers
        queue.finishRate = 0
        queue.uncounted = .init()
        queue.uncounted?.maxHeld = server.heldByOthers
        let celery = CeleryConsumers(
            workers: situation.workers,
            reports: situation.reports,
            surveyed: situation.surveyed
        )
        situation.broker = BrokerPicture(redis: server, queues: [queue], celery: celery, time: Self.now)
        return situation
    }

    private func texts(_ situation: Situation) -> [String] { FindingRules.findings(situation).map(\.text) }

    private func noConsumerAlerts(_ situation: Situation) -> Int? {
        var inputs = AlertInputs(now: Self.now)
        inputs.broker = situation.broker
        return NoConsumerRule.readings(inputs, NoConsumerRule.defaults)?.count
    }

    @Test func aCeleryWorkerIsAConsumerWhoseWorkIsUnknown() {
        let found = situation(server: { $0.heldByOthers = 3 })
        #expect(texts(found).isEmpty)
        #expect(noConsumerAlerts(found) == 0)
        let row = QueueRow(found.broker.queues[0], in: found.broker)
        #expect([row.consumers, row.unacknowledged, row.inRate, row.outRate] == ["1", "–", "–", "–"])
        #expect(situation().broker.queues[0].knownUnacknowledged == 0)
    }

    @Test func withoutReportsTheConsumersAreUnknown() {
        for surveyed in [0, Self.now - 10] {
            let found = situation(
                server: { _ in },
                {
                    $0.reports = [:]
                    $0.surveyed = surveyed
                }
            )
            #expect(found.broker.queues[0].knownConsumers == nil)
            #expect(FindingRules.consumers(found).isEmpty)
            #expect(noConsumerAlerts(found) == 0)
        }
    }

    @Test(arguments: [("prefork", 1), ("solo", 0)])
    func aSilentWorkerIsNoConsumerUnlessItMayBeBusy(pool: String, alerts: Int) {
        let found = situation(
            server: { _ in },
            { situation in
                situation.workers[0].isAlive = false
                situation.reports["w@a"]?.asked = Self.now - 30
                situation.reports["w@a"]?.stats = [
                    "pool": ["implementation": .string("celery.concurrency.\(pool):TaskPool")]
                ]
            }
        )
        #expect(noConsumerAlerts(found) == alerts)
    }

    @Test func aWorkerWithoutHeartbeatsCountsWhileItReplies() {
        #expect(situation(server: { _ in }, { $0.workers = [] }).broker.queues[0].consumers == 1)
        let gone = situation(
            server: { $0.heldByOthers = 2 },
            {
                $0.workers = []
                $0.surveyed = Self.now
            }
        )
        #expect(gone.broker.queues[0].hasNoConsumer && !gone.broker.queues[0].knowsUnacknowledged)
        #expect(texts(gone).contains("Redis has 2 unacknowledged messages of Celery workers that are not online."))
    }

    @Test func aSharedQueueIsExplained() {
        #expect(texts(situation(chardConsumers: 1)) == ["Celery workers get the tasks of queue orders first."])
    }

    @Test(arguments: [
        (50, "noeviction", ""), (95, "noeviction", "nearly full"), (100, "noeviction", "out of memory"),
        (100, "volatile-lru", "nearly full"), (50, "allkeys-lfu", "may delete queues"),
    ])
    func memory(used: Int, policy: String, text: String) {
        let found = texts(
            situation(server: {
                $0.memoryUsed = used
                $0.memoryLimit = 100
                $0.evictionPolicy = policy
            })
        )
        #expect(found.map { $0.contains(text) } == (text.isEmpty ? [] : [true]))
    }
}
