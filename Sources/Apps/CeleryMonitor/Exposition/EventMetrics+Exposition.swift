import CeleryWorker

extension EventMetrics.State {
    private static let moreOfType = TaskSeries.types.map { PrometheusText.lastLabel("type", $0) }
    /// As Python writes them: `1.0`.
    private static let moreOfBound = TaskSeries.bounds.map { bound in
        PrometheusText.lastLabel("le", bound.isInfinite ? "+Inf" : "\(bound)")
    }

    /// Flower's families (`flower/events.py`, `PrometheusMetrics`), with its names, labels and help: each a header, and
    /// what a series has of it.
    static let families: [Family] = [
        Family("flower_events_total", .counter, "Number of events") { series, text in
            text.samples(series.labels, moreOfType, series.events, skipsZeros: true)
        },
        Family("flower_task_runtime_seconds", .histogram, "Task runtime") { write(runsOf: $0, to: &$1) },
        Family(
            "flower_task_prefetch_time_seconds",
            .gauge,
            "The time the task spent waiting at the celery worker to be executed."
        ) { series, text in if let time = series.prefetchTime { text.sample(series.labels, time) } },
        Family(
            "flower_worker_prefetched_tasks",
            .gauge,
            "Number of tasks of given type prefetched at a worker"
        ) { series, text in if let count = series.prefetched { text.sample(series.labels, count) } },
    ]

    struct Family: Sendable {
        let name: String
        let kind: PrometheusText.Kind
        let help: String
        let write: @Sendable (TaskSeries, inout PrometheusText) -> Void

        init(
            _ name: String,
            _ kind: PrometheusText.Kind,
            _ help: String,
            _ write: @escaping @Sendable (TaskSeries, inout PrometheusText) -> Void
        ) {
            self.name = name
            self.kind = kind
            self.help = help
            self.write = write
        }
    }

    private static func write(runsOf series: TaskSeries, to text: inout PrometheusText) {
        var sums = series.runs
        for index in sums.indices.dropFirst() { sums[index] += sums[index - 1] }
        guard let sum = sums.last, sum > 0 else { return }
        text.samples(series.labels, suffix: bucketSuffix, moreOfBound, sums)
        text.sample(series.labels, suffix: countSuffix, sum)
        text.sample(series.labels, suffix: sumSuffix, series.runtime)
    }

    private static let bucketSuffix = Array("_bucket".utf8)
    private static let countSuffix = Array("_count".utf8)
    private static let sumSuffix = Array("_sum".utf8)
}
