import ChardHistory
import ChardMonitorModel

/// The depths of queues over a span of time, for lines and charts.
struct QueueDepths: Sendable {
    let times: [Double]
    private let samples: [String: [QueueSample?]]

    /// - Parameter queue: nil: all.
    init(_ monitor: Monitor, range: TimeRange, queue: String? = nil) async {
        let window = await ChartWindow(range, monitor.history)
        let (from, to, step) = (window.from, window.to, window.step)
        let count = window.times.count
        let found = (try? await monitor.history.depths(from: from, to: to, step: step, queue: queue)) ?? []
        var samples: [String: [QueueSample?]] = [:]
        for sample in found {
            let place = ((sample.time - from) / step).rounded(.down)
            guard place >= 0, place < Double(count) else { continue }
            samples[sample.queue, default: Array(repeating: nil, count: count)][Int(place)] = sample
        }
        self.samples = samples
        times = window.times
    }

    func values(_ queue: String, _ value: (QueueSample) -> Double?) -> [Double?] {
        samples[queue]?.map { $0.flatMap(value) } ?? Array(repeating: nil, count: times.count)
    }

    func spark(_ queue: String) -> String {
        let values = values(queue) { Double($0.ready) + Double($0.unacknowledged ?? 0) }
        let known = values.compactMap { $0 }
        guard let newest = known.last else { return "" }
        let most = Format.count(Int(known.max() ?? newest))
        return Sparkline.svg(
            values,
            label: "messages in the last hour: \(Format.count(Int(newest))) now, peak \(most)"
        )
    }
}
