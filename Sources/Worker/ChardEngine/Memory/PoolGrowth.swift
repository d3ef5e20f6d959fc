import ChardIO

/// Decides when a pool that was sized to its container gets more children. It has no I/O and no clock.
///
/// The first size assumes that tasks keep a core busy and need much memory. If measurements show that they do not, the
/// pool grows towards the size that Celery would have started.
package struct PoolGrowth: Sendable {
    /// How long all children must be busy before each step. Their tasks show what they need in that time.
    private static let delay = Duration.seconds(3)
    /// The share of each limit that the pool may plan to use, as in `container.py`.
    private static let usable = 0.8
    /// The pause before new growth, if the pool has run out of memory repeatedly. It doubles each time.
    private static let pauses = Duration.seconds(30)...Duration.seconds(600)
    /// After this long without a kill, the next one counts as the first.
    private static let calmPeriod = Duration.seconds(3600)

    package private(set) var size: Int
    private let range: ClosedRange<Int>
    private let cores: Double
    private let memoryLimit: Int?
    private let appSize: Int
    /// The most bytes that the container has needed per child since `busySince`. Earlier tasks say nothing about these.
    private var childSize = 1
    private var busySince: (time: MonotonicTime, cpuSeconds: Double)?
    private var lastKill: MonotonicTime?
    private var hasGrownSinceKill = false
    private var pause = Duration.zero

    /// - Parameters:
    ///   - range: The first size, and Celery's.
    ///   - appSize: The bytes of the app's main process.
    package init(range: ClosedRange<Int>, cores: Double, memoryLimit: Int?, appSize: Int) {
        (self.range, self.cores, self.memoryLimit, self.appSize) = (range, cores, memoryLimit, appSize)
        size = range.lowerBound
    }

    private var sizeForMemory: Int {
        memoryLimit.map { (Int(Double($0) * Self.usable) - appSize) / childSize } ?? range.upperBound
    }

    package mutating func sample(running: Int, memory: Int, cpuSeconds: Double, at now: MonotonicTime) {
        if let lastKill, now < lastKill.advanced(by: pause) { return }
        childSize = max(busySince == nil ? 1 : childSize, (memory - appSize) / size)
        busySince = running >= size ? busySince ?? (now, cpuSeconds) : nil
        guard let since = busySince, now >= since.time.advanced(by: Self.delay) else { return }
        busySince = nil
        let load = (cpuSeconds - since.cpuSeconds) / (Double(now.nanoseconds(since: since.time)) / 1e9)
        let factor = load > 0 ? min(2, cores * Self.usable / load) : 2
        let fitting = min(Int(Double(size) * factor), sizeForMemory, range.upperBound)
        if fitting > size { (size, hasGrownSinceKill) = (fitting, true) }
    }

    /// A process was killed for lack of memory, so the children need more than the samples have shown.
    package mutating func ranOutOfMemory(at now: MonotonicTime) {
        guard let memoryLimit else { return }
        if lastKill.map({ now >= $0.advanced(by: Self.calmPeriod) }) != false {
            pause = .zero
        } else if hasGrownSinceKill {
            pause = min(max(pause * 2, Self.pauses.lowerBound), Self.pauses.upperBound)
        }
        (lastKill, hasGrownSinceKill, busySince) = (now, false, nil)
        childSize = max(1, (memoryLimit - appSize) / size)
        size = max(range.lowerBound, min(size, sizeForMemory))
    }
}
