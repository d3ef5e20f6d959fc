import CeleryProtocol
import ChardBroker
import OrderedCollections
import Testing

@testable import ChardAutoscaler

@Suite("Celery's workers on a broker that does not see them")
struct CeleryWorkerMetricsTests {
    private func read(_ gauge: inout WorkerGauge, total: Int, at now: Double) -> [WorkerGauge.Reading] {
        let queues: CeleryValue = [["name": "q"]]
        return gauge.read(
            stats: ["celery@a": ["total": ["add": .int(total)]], "chard@a": ["chard": ["running": 0]]],
            queues: ["celery@a": queues, "chard@a": queues],
            now: now
        )
    }

    @Test func theirReportsCompleteTheMetrics() {
        var queue = QueueMetrics(name: "q")
        queue.consumers = 1
        queue.unacknowledged = 2
        queue.finishRate = 5
        queue.arrivalRate = 0
        var gauge = WorkerGauge()
        let first = read(&gauge, total: 100, at: 0)
        let second = read(&gauge, total: 300, at: 10)
        #expect(queue.includingCeleryWorkers(among: second) == queue)

        var uncounted = QueueMetrics.Uncounted()
        uncounted.maxHeld = 4
        uncounted.growthRate = -15
        queue.uncounted = uncounted
        #expect(queue.includingCeleryWorkers(among: first).finishRate == nil)
        let all = queue.includingCeleryWorkers(among: second)
        #expect(all.consumers == 2 && all.unacknowledged == 6)
        #expect(all.finishRate == 25 && all.arrivalRate == 10)
    }
}
