import CeleryWorker
import ChardBroker
import Testing

@testable import ChardAutoscaler

@Suite("A backlog that waits for a server")
struct ServerGaugeTests {
    /// One replica under load, with 10 slots for each of the queues `ai` and `mail`. Tasks of `ai` wait for a server.
    private func need(
        _ depths: [String: Int],
        running: [String: Double],
        atServers: Double,
        replicas: Int = 1,
        cpu: Double = 95
    ) -> ScalingNeed {
        let names = ["ai", "mail"]
        var all: [String: QueueMetrics] = [:]
        for name in Set(names).union(depths.keys) {
            var queue = QueueMetrics(name: name)
            queue.ready = depths[name] ?? 0
            queue.arrivalRate = 0
            queue.finishRate = 1
            queue.consumers = replicas
            all[name] = queue
        }
        var worker = WorkerGauge.Reading()
        worker.slots = 20
        worker.slotsByQueue = ["ai": 10, "mail": 10]
        worker.runningByQueue = running
        worker.atServers = ["ai": atServers]

        var sample = ServiceSample(replicas: replicas, running: replicas)
        sample.cpu = cpu
        sample.memory = 1
        sample.busy = running.values.reduce(0, +)
        sample.slots = 20
        let bottlenecks = ["ai": [Bottleneck(server: "model server one", cause: .busy)]]
        let heldUp = ServerGauge.add(names, bottlenecks: bottlenecks, workers: [worker], to: &sample)
        var gauge = QueueGauge()
        gauge.add(names.filter { !heldUp.contains($0) }, of: all, to: &sample, now: 0, time: 0)
        HoldGauge.add(names, of: all, paused: [], heldUp: heldUp, to: &sample)
        return ScalingNeed(.init(name: "s", queues: names, rules: ScalingRules()), sample)
    }

    @Test(arguments: [2.0, 10.0]) func itAddsNoReplicaWhereverItsMessagesAre(running: Double) {
        let depths = ["ai": 5000, "chard.waiting.ai.0": 5000, "chard.turn.ai": 500]
        #expect(need(depths, running: ["ai": running], atServers: running).demand == nil)
    }

    @Test func itKeepsOneReplicaAlsoIfAllItsTasksAreDelayed() {
        #expect(need(["ai": 5000], running: ["ai": 10], atServers: 10, replicas: 4, cpu: 1).fewest == .replicas(1))
        #expect(need([:], running: [:], atServers: 0, cpu: 1).fewest == .replicas(1))
    }

    @Test func otherTasksThatFillTheQueuesSlotsStillScale() {
        #expect(need(["ai": 5000], running: ["ai": 10], atServers: 2, cpu: 1).demand?.rule == .queueLength)
    }

    @Test func anotherQueueStillScales() {
        let running = ["ai": 10.0, "mail": 10]
        #expect(need(["ai": 5000, "mail": 5000], running: running, atServers: 10, cpu: 1).demand != nil)
        #expect(need(["ai": 5000], running: ["ai": 10, "mail": 1], atServers: 10).demand?.rule == .cpu)
    }
}
