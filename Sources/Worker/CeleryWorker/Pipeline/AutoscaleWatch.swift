import ChardIO
import Logging
import Synchronization

/// Looks at the work now and then and lets the pool follow it.
struct AutoscaleWatch {
    private static let busyInterval: Int64 = 100_000_000
    private var lastGrowth = MonotonicTime.now
    private var nextLook = MonotonicTime(nanoseconds: 0)

    /// Returns when it wants to be called again.
    mutating func turn(_ now: MonotonicTime, _ pool: WorkerPool) -> MonotonicTime {
        guard let autoscale = pool.autoscale else { return .distantFuture }
        guard now >= nextLook else { return nextLook }
        let counts = pool.runners.counts
        let (size, tasks) = (pool.size, counts.running + counts.waiting)
        if let next = autoscale.nextSize(size: size, tasks: tasks, sinceGrowth: now.nanoseconds(since: lastGrowth)) {
            if next > size { lastGrowth = now }
            pool.logger.info(
                "Scaling \(next > size ? "up" : "down") by \(abs(next - size)) to a concurrency of \(next)."
            )
            pool.resize(to: next)
        }
        // Deliveries wake the thread by themselves; only shrinking needs a look at a time.
        let isAtRest = tasks == 0 && pool.size <= autoscale.minimum
        nextLook = now.advanced(byNanoseconds: Self.busyInterval)
        return isAtRest ? .distantFuture : nextLook
    }
}
