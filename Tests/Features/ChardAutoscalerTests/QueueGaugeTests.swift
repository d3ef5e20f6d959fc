import ChardBroker
import Testing

@testable import ChardAutoscaler

@Suite("How long messages wait")
struct QueueGaugeTests {
    private func sample(_ gauge: inout QueueGauge, waiting: Int, finished: Double, at now: Double) -> Double? {
        var queue = QueueMetrics(name: "q")
        queue.ready = waiting
        queue.arrivalRate = 0
        queue.finishRate = finished
        var sample = ServiceSample(replicas: 1, running: 1)
        gauge.add(["q"], of: ["q": queue], to: &sample, now: now, time: 0)
        return sample.oldestMessage
    }

    @Test func noLongerThanSinceNoneWaited() {
        var gauge = QueueGauge()
        #expect(sample(&gauge, waiting: 0, finished: 0, at: 100) == 0)
        #expect(sample(&gauge, waiting: 2_400, finished: 40, at: 112) == 12)
        #expect(sample(&gauge, waiting: 100, finished: 40, at: 150) == 2.5)
        #expect(sample(&gauge, waiting: 100, finished: 0, at: 160) == 0)
        #expect(sample(&gauge, waiting: 100, finished: 0, at: 165) == 5)
    }

    @Test func aBacklogThatWasThereBeforeIsEstimated() {
        var gauge = QueueGauge()
        #expect(sample(&gauge, waiting: 2_400, finished: 40, at: 100) == 60)
    }
}
