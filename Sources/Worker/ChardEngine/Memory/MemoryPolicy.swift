import ChardIO

/// Decides when to kill one child, so that the kernel does not kill the whole container. It has no I/O and no clock.
///
/// High usage alone is no reason to act, because many apps run close to their limit. Usage must also be rising, and
/// about to reach the limit.
package struct MemoryPolicy: Sendable {
    /// A process that runs tasks.
    package struct Child: Sendable, Equatable {
        var pid: Int32
        /// The bytes that the process and its subprocesses have gained since it became ready.
        var growth: Int
        var isBusy: Bool
    }

    private typealias Sample = (used: Int, time: MonotonicTime)

    /// The bytes per millisecond that sampling is meant to keep up with.
    private static let fastestGrowth = 4 << 20
    /// The nanoseconds that it may take to sample again and stop a process.
    private static let reactionTime = 10e6

    /// The container's memory limit in bytes.
    package var limit: Int
    private var last: Sample?
    /// The sample at which a kill was last requested, until that kill has taken effect.
    private var lastAlarm: Sample?
    /// Until this time, samples are as frequent as possible.
    private var alertUntil = MonotonicTime(nanoseconds: 0)

    package init(limit: Int) { self.limit = limit }

    /// The bytes below the limit within which a child may be killed.
    private var margin: Int { min(limit / 32, 32 << 20) }

    /// Records a sample, and returns whether a child must be killed now.
    package mutating func isAboutToRunOut(used: Int, at now: MonotonicTime) -> Bool {
        defer { last = (used, now) }
        if let alarm = lastAlarm {
            // A killed process takes a moment to free its memory.
            guard used < alarm.used - margin / 2 || now >= alarm.time.advanced(by: .seconds(1)) else { return false }
            lastAlarm = nil
        }

        guard let last, used > last.used else { return false }
        let elapsed = Double(max(1, now.nanoseconds(since: last.time)))
        let expectedGrowth = Double(used - last.used) * Self.reactionTime / elapsed
        if expectedGrowth >= Double(margin / 16) { alertUntil = now.advanced(by: .milliseconds(100)) }

        // Half of the margin covers the lag of the kernel's counters, and the code that must stay in the page cache.
        let reserve = max(margin / 2, Int(min(expectedGrowth, Double(margin))))
        guard limit - used < reserve else { return false }
        lastAlarm = (used, now)
        return true
    }

    /// The time until the next sample.
    package var interval: Duration {
        guard let last else { return .zero }
        let shortest = last.time < alertUntil ? 1 : 10
        let untilMargin = (limit - margin - last.used) / Self.fastestGrowth
        return .milliseconds(min(1000, max(shortest, untilMargin)))
    }

    /// The child to kill. An idle child is preferred if that frees enough, because no task fails then. Nil if no child
    /// has grown enough.
    package func victim(among children: [Child]) -> Child? {
        let grown = children.filter { $0.growth >= margin }.sorted { $0.growth > $1.growth }
        return grown.first { !$0.isBusy } ?? grown.first
    }
}
