import ChardIO
import Synchronization

/// The memory of several processes together, with each shared page counted once (the sum of their PSS).
///
/// The kernel walks all pages of a process to compute its PSS, while its resident size costs nothing. So this remembers
/// the difference between the two, and each call renews the oldest differences for a limited time. A child that has not
/// been measured yet is assumed to share as much as another child of its parent.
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
        /// Nil if the figure is that of a sibling.
        var time: MonotonicTime?
    }

    private static let lifetime = Duration.seconds(5)

    private let source: Source
    private let budget: Duration
    private let samples = Mutex<[Int32: Sample]>([:])

    package convenience init() { self.init(Source(), budget: .milliseconds(20)) }

    init(_ source: Source, budget: Duration) { (self.source, self.budget) = (source, budget) }

    /// Nil if the kernel does not report it, as for processes that have switched their user.
    ///
    /// - Parameter parents: The worker and the main processes of its app. No process can stand for one of them.
    package func bytes(of parents: [Int32], children: [Int32]) -> Int? {
        samples.withLock { samples in
            let resident = Dictionary(
                (parents + children).compactMap { pid in source.resident(pid).map { (pid, $0) } }.filter { $0.1 > 0 },
                uniquingKeysWith: max
            )
            // A process that starts or exits changes the shares of the others.
            if Set(samples.keys) != Set(resident.keys) { samples = [:] }
            let start = MonotonicTime.now
            let age = { [samples] (pid: Int32) in samples[pid]?.time.map { start.nanoseconds(since: $0) } ?? .max }
            let due = resident.keys.filter { age($0) > Self.lifetime.nanoseconds }.sorted { age($0) > age($1) }
            var sharedByParent: [Int: Int] = [:]
            for pid in due {
                let parent = parents.contains(pid) ? nil : source.parent(pid)
                if let parent, let shared = sharedByParent[parent], MonotonicTime.now >= start.advanced(by: budget) {
                    if samples[pid] == nil { samples[pid] = Sample(shared: shared) }
                    continue
                }
                guard let own = source.proportional(pid) else {
                    if source.resident(pid) ?? 0 > 0 { return nil }
                    samples[pid] = nil
                    continue
                }
                let shared = max(0, (resident[pid] ?? 0) - own)
                samples[pid] = Sample(shared: shared, time: start)
                if let parent { sharedByParent[parent] = shared }
            }
            return samples.reduce(0) { $0 + max(0, (resident[$1.key] ?? 0) - $1.value.shared) } * 1024
        }
    }
}
