import ChardIO

/// Decides the size of a pool that a memory limit has made smaller than Celery's. It has no I/O and no clock.
///
/// The first size assumes that tasks need much memory. A busy pool grows to as many children as its measured memory
/// allows, up to the size that Celery would have started.
package struct PoolGrowth: Sendable {
    /// What the container offers. A running container can be resized.
    package struct Limits: Sendable {
        var memory: Int?
        /// The bytes that do not depend on the number of children: the app's main process, and files in a tmpfs.
        var fixedMemory: Int

        package init(memory: Int?, fixedMemory: Int) {
            self.memory = memory
            self.fixedMemory = fixedMemory
        }

        var memoryForChildren: Int? { memory.map { max(0, $0 - fixedMemory) } }
    }

    /// The samples since the last decision. Earlier tasks say nothing about the current ones.
    private struct Window {
        var seconds = 0.0
        /// The most bytes that the container has needed per child.
        var childSize = 1
    }

    /// How long all children must have been busy before a decision. Their tasks show what they need in that time.
    private static let busySeconds = 3.0
    /// The share of the memory that the children may plan to use.
    private static let usableShare = 0.8
    /// The pause before new growth, if the pool has run out of memory repeatedly. It doubles each time.
    private static let pauses = Duration.seconds(30)...Duration.seconds(600)
    /// After this long without a kill, the next one counts as the first.
    private static let calmPeriod = Duration.seconds(3600)

    package private(set) var size: Int
    private let range: ClosedRange<Int>
    private var window = Window()
    private var lastSample: MonotonicTime?
    /// The time of the first kill after the latest growth.
    private var lastKill: MonotonicTime?
    private var hasGrownSinceKill = false
    /// How long after `lastKill` the pool does not grow.
    private var pause = Duration.zero

    /// - Parameter range: From the first size to the size that Celery would have started.
    package init(range: ClosedRange<Int>) {
        self.range = range
        size = range.lowerBound
    }

    /// Records that a child is idle, which interrupts the busy time.
    package mutating func hasIdleChild() { lastSample = nil }

    /// Records a sample while all children are busy, and grows the pool if they have been busy for long enough.
    ///
    /// - Parameter used: The bytes that the container uses.
    package mutating func isBusy(used: Int, within limits: Limits, at now: MonotonicTime) {
        if let lastKill, now < lastKill.advanced(by: pause) { return }
        defer { lastSample = now }
        window.childSize = max(window.childSize, (used - limits.fixedMemory) / size)
        guard let lastSample else { return }
        window.seconds += Double(now.nanoseconds(since: lastSample)) / 1e9
        guard window.seconds >= Self.busySeconds else { return }

        let forMemory = limits.memoryForChildren.map { Int(Double($0) * Self.usableShare) / window.childSize } ?? .max
        let fitting = min(forMemory, range.upperBound)
        if fitting > size {
            size = fitting
            hasGrownSinceKill = true
        }
        window = Window()
    }

    /// Shrinks the pool after a process was killed for lack of memory, because the children need more than the samples
    /// have shown.
    ///
    /// - Parameter growth: The bytes that the killed child had gained, or 0 if that is unknown.
    package mutating func ranOutOfMemory(growth: Int, within limits: Limits, at now: MonotonicTime) {
        // A smaller pool would not have saved a task that needs most of the memory itself.
        guard let memory = limits.memoryForChildren, growth <= memory / 2 else { return }

        let isFirstKill = lastKill.map { now >= $0.advanced(by: Self.calmPeriod) } ?? true
        if isFirstKill {
            lastKill = now
            pause = .zero
        } else if hasGrownSinceKill {
            lastKill = now
            pause = min(max(pause * 2, Self.pauses.lowerBound), Self.pauses.upperBound)
        }

        hasGrownSinceKill = false
        window = Window()
        lastSample = nil
        size = max(range.lowerBound, Int(Double(size) * Self.usableShare))
    }
}
