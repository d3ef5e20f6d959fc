import CeleryProtocol
import OrderedCollections

/// Limits how many waiting tasks a Celery worker is asked to list.
///
/// Celery's workers list waiting tasks with their whole arguments, which can exhaust their memory.
enum WaitingListLimit {
    /// The number of tasks that any worker may list.
    private static let baseLimit = 128
    /// A process whose memory has stayed below this cannot hold large arguments, so it may list more tasks.
    private static let smallProcessKilobytes = 256 * 1024
    /// The additional tasks for each slot of a small process. This is Celery's default prefetch multiplier.
    private static let tasksPerSlot = 4
    private static let maxCountedSlots = 100

    /// Whether a worker may hold too many waiting tasks to be asked for them. Chard's workers have no limit.
    ///
    /// - Parameter stats: The worker's reply to `stats`.
    static func isExceeded(stats: CeleryMap) -> Bool {
        let isChard = stats["chard"] != nil
        if isChard { return false }

        // The prefetch count includes the tasks with an ETA. Zero means that the worker prefetches without a limit.
        guard let prefetchCount = stats["prefetch_count"]?.intValue, prefetchCount > 0 else { return true }
        return prefetchCount > limit(stats: stats)
    }

    private static func limit(stats: CeleryMap) -> Int {
        guard let peakKilobytes = stats["rusage"]?["maxrss"]?.intValue, peakKilobytes < smallProcessKilobytes else {
            return baseLimit
        }
        let slots = max(stats["pool"]?["max-concurrency"]?.intValue ?? 0, 0)
        return baseLimit + tasksPerSlot * min(slots, maxCountedSlots)
    }
}
