import CoreMetrics

/// Copies the worker's counters and gauges to the program's swift-metrics backend, under their names in `/metrics`.
///
/// Run times are not copied, because the engine records each of them in a timer.
struct MetricsExport {
    private struct Series: Hashable {
        let name: String
        let labels: [String]
    }

    private let factory: any MetricsFactory
    private var counters: [Series: (counter: FloatingPointCounter, total: Double)] = [:]
    private var gauges: [Series: Gauge] = [:]

    /// Exports each second, and once more when it is cancelled. Nil if the program has no backend.
    static func start(for core: WorkerCore) -> Task<Void, Never>? {
        guard let factory = core.celery.metricsFactory else { return nil }
        return Task {
            var export = MetricsExport(factory: factory)
            repeat { export.copy(core.metrics()) } while (try? await Task.sleep(for: .seconds(1))) != nil
            export.copy(core.metrics())
        }
    }

    private mutating func copy(_ metrics: [HealthMetric]) {
        var stale = gauges
        for metric in metrics {
            for (labels, value) in metric.samples {
                let series = Series(name: metric.name, labels: labels.flatMap { [$0.0, $0.1] })
                if metric.isCounter {
                    count(series, labels, upTo: value)
                } else {
                    let gauge = gauges[series] ?? Gauge(label: metric.name, dimensions: labels, factory: factory)
                    gauge.record(value)
                    gauges[series] = gauge
                    stale[series] = nil
                }
            }
        }
        for (series, gauge) in stale {
            gauge.destroy()
            gauges[series] = nil
        }
    }

    private mutating func count(_ series: Series, _ labels: [(String, String)], upTo total: Double) {
        let known =
            counters[series] ?? (FloatingPointCounter(label: series.name, dimensions: labels, factory: factory), 0)
        if total > known.total { known.counter.increment(by: total - known.total) }
        counters[series] = (known.counter, total)
    }
}
