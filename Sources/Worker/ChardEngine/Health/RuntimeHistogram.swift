import Synchronization

/// The durations of one task's runs. Runners write it without a lock.
package final class RuntimeHistogram: Sendable {
    /// The upper bounds of the buckets in seconds. Celery's tasks take from milliseconds to hours.
    static let bounds = [0.005, 0.025, 0.1, 0.5, 1, 5, 10, 60, 300, 1800, Double.infinity]

    private let buckets = InlineArray<11, Atomic<Int>> { _ in Atomic(0) }
    private let nanoseconds = Atomic<Int64>(0)

    /// Records a run time in nanoseconds. A time of 0 means that the run never began, and is ignored.
    func add(_ elapsed: Int64) {
        guard elapsed > 0 else { return }
        let seconds = Double(elapsed) / 1e9
        let index = Self.bounds.firstIndex { seconds <= $0 } ?? Self.bounds.count - 1
        buckets[index].add(1, ordering: .relaxed)
        nanoseconds.add(elapsed, ordering: .relaxed)
    }

    /// The cumulative counts, as in Prometheus. Nil before the first run.
    package func distribution(of task: String) -> HealthMetric.Distribution? {
        var sum = 0
        let counts = Self.bounds.indices.map { index in
            sum += buckets[index].load(ordering: .relaxed)
            return (Self.bounds[index], sum)
        }
        guard sum > 0 else { return nil }
        let seconds = Double(nanoseconds.load(ordering: .relaxed)) / 1e9
        return HealthMetric.Distribution(labels: [("task", task)], counts: counts, sum: seconds)
    }
}
