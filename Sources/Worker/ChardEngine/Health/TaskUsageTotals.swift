import Synchronization

/// What the measured runs of one task have used, for the worker's metrics.
package final class TaskUsageTotals: Sendable {
    /// The totals so far. A field is nil until a run has reported it.
    private struct Values {
        var microseconds: Int?
        var growth: Int?
        var peak: Int?
        var outOfMemory: Int?
    }

    private let values = Mutex(Values())

    func add(_ run: RunMeasurement) {
        values.withLock { values in
            if let time = run.cpuTime { values.microseconds = (values.microseconds ?? 0) &+ time }
            if let growth = run.growth { values.growth = (values.growth ?? 0) &+ growth }
            if let peak = run.peak { values.peak = max(values.peak ?? 0, peak) }
            values.outOfMemory = (values.outOfMemory ?? 0) + (run.isOutOfMemory ? 1 : 0)
        }
    }

    /// The metrics that at least one of these tasks has a value for.
    package static func metrics(of tasks: [RegisteredTask]) -> [HealthMetric] {
        let all = tasks.map { (name: $0.name, values: $0.usage.values.withLock { $0 }) }
        func samples(_ field: (Values) -> Int?, per unit: Double = 1) -> [(labels: [(String, String)], value: Double)] {
            all.compactMap { task in
                guard let value = field(task.values) else { return nil }
                return (labels: [("task", task.name)], value: Double(value) / unit)
            }
        }

        return [
            HealthMetric(
                "chard_worker_task_cpu_seconds_total",
                isCounter: true,
                "CPU time of measured runs, by task",
                samples(\.microseconds, per: 1e6)
            ),
            HealthMetric(
                "chard_worker_task_memory_growth_bytes",
                "Net growth of the children's memory during measured runs, by task",
                samples(\.growth)
            ),
            HealthMetric(
                "chard_worker_task_memory_peak_bytes",
                "Most memory that a child has had during a measured run, by task",
                samples(\.peak)
            ),
            HealthMetric(
                "chard_worker_task_out_of_memory_total",
                isCounter: true,
                "Runs whose process was killed for lack of memory, by task",
                samples(\.outOfMemory)
            ),
        ].filter { !$0.samples.isEmpty }
    }
}
