import ChardBroker
import Testing

@testable import ChardAutoscaler

@Suite("Tasks that more replicas cannot help with")
struct HoldGaugeTests {
    private func need(
        replicas: Int,
        paused: Set<String>,
        backlogs: Set<String> = [],
        _ depths: [String: Int]
    ) -> (ServiceSample, ScalingNeed) {
        var all: [String: QueueMetrics] = [:]
        for (name, depth) in depths {
            var queue = QueueMetrics(name: name)
            queue.ready = depth
            queue.arrivalRate = 0
            queue.finishRate = 0
            queue.consumers = replicas
            all[name] = queue
        }
        var sample = ServiceSample(replicas: replicas, running: replicas)
        var gauge = QueueGauge()
        sample.cpu = 1
        sample.memory = 1
        sample.busy = 0
        sample.slots = 8
        gauge.add(["q"].filter { !paused.contains($0) }, of: all, to: &sample, now: 0, time: 0)
        HoldGauge.add(["q"], of: all, paused: paused, backlogs: backlogs, to: &sample)
        return (sample, ScalingNeed(.init(name: "s", queues: ["q"], rules: ScalingRules()), sample))
    }

    @Test(arguments: [0, 3]) func aPausedQueueNeedsNoReplica(replicas: Int) {
        let (sample, need) = need(replicas: replicas, paused: ["q"], ["q": 50_000, "chard.waiting.q.0": 5])
        #expect(sample.paused == 50_005 && need.demand == nil && need.fewest == .replicas(0))
    }

    @Test func aLostTaskNeedsOneReplicaToReportIt() {
        for replicas in [0, 1] {
            var (sample, _) = need(replicas: replicas, paused: [], ["q": 0])
            sample.lost = 3
            let need = ScalingNeed(.init(name: "s", queues: ["q"], rules: ScalingRules()), sample)
            #expect(replicas == 0 ? need.demand?.replicas == 1 : need.fewest == .replicas(1))
        }
    }

    @Test func parkedTasksNeedExactlyOne() {
        let depths = ["q": 0, "chard.waiting.q.0": 0, "chard.waiting.q.1": 50_000, "chard.waiting.q.b.0": 9]
        let (sample, some) = need(replicas: 3, paused: [], depths)
        #expect(sample.parked == 50_000 && some.demand == nil && some.fewest == .replicas(1))
        #expect(need(replicas: 0, paused: [], depths).1.demand?.replicas == 1)
    }

    @Test func uncountedMessagesAreUnknown() {
        var queue = QueueMetrics(name: "q")
        queue.ready = 0
        let all = ["q": queue, "chard.waiting.q.0": QueueMetrics(name: "chard.waiting.q.0")]
        var sample = ServiceSample(replicas: 1, running: 1)
        HoldGauge.addFetched(["q"], of: all, to: &sample)
        #expect(sample.held == nil && sample.missing.count == 1)
        HoldGauge.add(["q"], of: all, paused: [], to: &sample)
        #expect(sample.parked == nil && sample.paused == nil && sample.missing.count == 2)
        var gauge = QueueGauge()
        gauge.add(["q"], of: all, to: &sample, now: 0, time: 0)
        #expect(sample.queueLength == 0 && sample.consumers == nil)
    }

    @Test func tasksParkedForFairnessAreBacklogButThrottledOnesAreNot() {
        let fair = "chard.waiting.q.0"
        let throttled = "chard.waiting.q.1"
        let depths = ["q": 2, fair: 700, throttled: 50_000]
        let sample = need(replicas: 1, paused: [], backlogs: [fair], depths).0
        #expect(sample.queueLength == 702 && sample.parked == 50_000)
        #expect(need(replicas: 1, paused: ["q"], backlogs: [fair], depths).0.paused == 50_702)
    }

    @Test(arguments: [(1002.0, 1000.0), (0, -2)]) func parkingIsNoThroughput(acknowledged: Double, growth: Double) {
        var holding = QueueMetrics(name: "chard.waiting.q.0")
        holding.ready = 700
        holding.arrivalRate = growth + 2
        holding.finishRate = 2
        var sample = ServiceSample(replicas: 1, running: 1)
        sample.finishRate = acknowledged
        HoldGauge.add(["q"], of: [holding.name: holding], paused: [], backlogs: [holding.name], to: &sample)
        #expect(sample.finishRate == 2)
    }

    @Test(arguments: [("chard.waiting.q.0", 35.0), ("chard.turn.q", 35), ("chard.waiting.q.1", 0)])
    func tasksThatWaitOnlyForAWorkerHaveAnAge(name: String, age: Double) {
        var all: [String: QueueMetrics] = [:]
        for one in ["q", "chard.waiting.q.0", "chard.waiting.q.1", "chard.turn.q"] {
            var queue = QueueMetrics(name: one)
            queue.ready = one == name ? 70 : 0
            queue.arrivalRate = 0
            queue.finishRate = 2
            all[one] = queue
        }
        var sample = ServiceSample(replicas: 1, running: 1)
        var gauge = QueueGauge()
        gauge.add(["q"], of: all, to: &sample, now: 0, time: 0)
        let parked = HoldGauge.add(["q"], of: all, paused: [], backlogs: ["chard.waiting.q.0"], to: &sample)
        gauge.addAges(of: parked, to: &sample, now: 0, time: 0)
        #expect(sample.oldestMessage == age)
    }

    @Test func tasksWithASlotAreBacklog() {
        #expect(need(replicas: 1, paused: [], ["q": 2, "chard.turn.q": 3]).0.queueLength == 5)
    }
}
