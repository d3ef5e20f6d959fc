import CeleryProtocol
import OrderedCollections
import Testing

@testable import ChardAutoscaler

@Suite("What workers say of a service")
struct WorkerGaugeTests {
    typealias Reading = WorkerGauge.Reading

    /// Two replicas whose tasks may take 30 s.
    private func sample(_ workers: [Reading], consumers: [String: Int] = ["q": 2]) -> ServiceSample {
        var sample = ServiceSample(replicas: 2, running: 2)
        (sample.taskTime, sample.held) = (30, 5)
        sample.add(workers, cpuLimit: nil, consumersByQueue: consumers)
        return sample
    }

    @Test func allHaveAnswered() {
        let sample = sample([Reading(queues: ["q", "other"], running: 1), Reading(queues: ["q"], running: 2)])
        #expect(sample.busy == 3 && sample.missing.isEmpty)
    }

    @Test func aSilentReplicaIsNotHiddenByOthers() {
        let workers = [Reading(queues: ["q"], running: 0), Reading(queues: ["other"], running: 0)]
        let sample = sample(workers, consumers: ["other": 1, "q": 2])
        #expect(sample.busy == nil && sample.missing == ["1 of 2 workers for queue q have not replied"])
    }

    @Test(
        arguments: [
            ([nil, nil], 30), ([10, 0], 30), ([10, 3600], 3600), ([.infinity, 10], nil), ([nil, 40], 40),
        ] as [([Double?], Double?)]
    )
    func runningTasksBringTheirOwnLimits(limits: [Double?], longest: Double?) {
        let workers = limits.map { Reading(queues: ["q"], running: 1, timeLimit: $0) }
        #expect(sample(workers).taskTime == longest)
    }

    @Test func limitsAreRead() throws {
        let stats: CeleryValue = [
            "none": ["chard": ["time-limit": nil]], "some": ["chard": ["time-limit": 2.5]], "python": ["pid": 1],
        ]
        var gauge = WorkerGauge()
        let readings = gauge.read(stats: try #require(stats.mapValue), queues: [:], now: 0)
        #expect(readings.map(\.timeLimit) == [.infinity, 2.5, nil])
    }
}
