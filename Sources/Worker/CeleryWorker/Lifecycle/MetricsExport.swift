import CoreMetrics

/// Copies the worker's counters and gauges to the program's swift-metrics backend, under their names in `/metrics`.
///
/// Run times are not copied, because the engine records each of them in a timer.
struct MetricsExport {
    private struct Series: Hashable {
        let name: String
        /// The names and values of the labels, alternating.
        let labels: [String]
    }

    private let factory: any MetricsFactory
    /// Each counter, with the total that it has been raised to.
    private var counters: [Series: (counter: FloatingPointCounter, total: Double)] = [:]
    private var gauges: [Series: Gauge] = [:]

    /// Starts a task that exports each second, and once more when it is cancelled. Returns nil if the program has no
    /// backend.
    static func start(for core: WorkerCore) -> Task<Void, Never>? {
        guard let factory = core.celery.metricsFactory else { return nil }
        return Task {
            var export = MetricsExport(factory: factory)
            repeat {
                export.copy(core.metrics())
            } while (try? await Task.sleep(for: .seconds(1))) != nil
            export.copy(core.metrics())
        }
    }

    /// Updates the backend's series, and removes the gauges that no longer exist.
    private mutating func copy(_ metrics: [HealthMetric]) {
        var stale = gauges
        for metric in metrics {
            for (labels, value) in metric.samples {
                let series = Series(name: metric.name, labels: labels.flatMap { name, value in [name, value] })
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
        let entry =
            counters[series] ?? (FloatingPointCounter(label: series.name, dimensions: labels, factory: factory), 0)
        if total > entry.total { entry.counter.increment(by: total - entry.total) }
        counters[series] = (entry.counter, total)
    }
}
