import ChardIO
import Synchronization

/// Measures the memory of several processes together, with each shared page counted once (the sum of their PSS).
///
/// The kernel walks all pages of a process to compute its PSS, while reading its resident size is cheap. So this class
/// caches the difference between the two, and each call refreshes the oldest differences within a time budget. A child
/// that has not been measured yet is assumed to share as much as another child of its parent.
package final class CombinedMemory: Sendable {
    /// What the kernel reports about a process. Sizes are in KiB.
    struct Source: Sendable {
        var resident: @Sendable (Int32) -> Int? = { ChildProcess.residentKiB(of: $0) }
        var proportional: @Sendable (Int32) -> Int? = { KernelFile.number("Pss:", in: "/proc/\($0)/smaps_rollup") }
        var parent: @Sendable (Int32) -> Int? = { pid in
            let line = KernelFile.lines("/proc/\(pid)/status").first { $0.hasPrefix("PPid:") }
            return line?.split(separator: "\t").last.flatMap { Int($0) }
        }
    }

    private struct Sample {
        /// The resident KiB that count for other processes.
        var shared: Int
        /// When the process was measured, or nil if the value was copied from a sibling.
        var time: MonotonicTime?
    }

    /// The age at which a sample is measured again.
    private static let lifetime = Duration.seconds(5)

    private let source: Source
    /// How long one call may measure before it uses the values of siblings.
    private let budget: Duration
    private let samples = Mutex<[Int32: Sample]>([:])

    package convenience init() { self.init(Source(), budget: .milliseconds(20)) }

    init(_ source: Source, budget: Duration) {
        self.source = source
        self.budget = budget
    }

    /// Returns the combined memory, or nil if the kernel does not report it, as for processes that have switched their
    /// user.
    ///
    /// - Parameter parents: The worker and the main processes of its app. They are always measured themselves.
    package func bytes(of parents: [Int32], children: [Int32]) -> Int? {
        samples.withLock { samples in
            let resident = residentKiB(of: parents + children)
            // A process that starts or exits changes the shares of the others.
            if Set(samples.keys) != Set(resident.keys) { samples = [:] }
            guard refresh(&samples, resident: resident, parents: parents) else { return nil }

            var totalKiB = 0
            for (pid, sample) in samples {
                totalKiB += max(0, resident[pid, default: 0] - sample.shared)
            }
            return totalKiB * 1024
        }
    }

    /// The resident size of each of the processes that is still alive.
    private func residentKiB(of pids: [Int32]) -> [Int32: Int] {
        var sizes: [Int32: Int] = [:]
        for pid in pids {
            guard let size = source.resident(pid), size > 0 else { continue }
            sizes[pid] = max(size, sizes[pid, default: 0])
        }
        return sizes
    }

    /// Measures the processes whose samples are missing or outdated, oldest first.
    ///
    /// - Returns: False if the kernel does not report the PSS of a live process.
    private func refresh(_ samples: inout [Int32: Sample], resident: [Int32: Int], parents: [Int32]) -> Bool {
        let start = MonotonicTime.now
        let sampleTimes = samples.compactMapValues(\.time)
        func age(of pid: Int32) -> Int64 { sampleTimes[pid].map { start.nanoseconds(since: $0) } ?? .max }
        let due = resident.keys.filter { age(of: $0) > Self.lifetime.nanoseconds }.sorted { age(of: $0) > age(of: $1) }

        var sharedByParent: [Int: Int] = [:]
        for pid in due {
            let parent = parents.contains(pid) ? nil : source.parent(pid)
            if let parent, let shared = sharedByParent[parent], MonotonicTime.now >= start.advanced(by: budget) {
                if samples[pid] == nil { samples[pid] = Sample(shared: shared) }
                continue
            }
            guard let proportional = source.proportional(pid) else {
                let isAlive = (source.resident(pid) ?? 0) > 0
                if isAlive { return false }
                samples[pid] = nil
                continue
            }
            let shared = max(0, resident[pid, default: 0] - proportional)
            samples[pid] = Sample(shared: shared, time: start)
            if let parent { sharedByParent[parent] = shared }
        }
        return true
    }
}
