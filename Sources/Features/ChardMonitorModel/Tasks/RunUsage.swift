import CeleryProtocol
import OrderedCollections

/// What one run of a task used, as its worker measured it. A nil field is unknown.
package struct RunUsage: Sendable, Hashable {
    /// The CPU time in seconds.
    package var cpuTime: Double?
    /// The resident bytes of the child process after the run, or when it died.
    package var memory: Int?
    /// The bytes by which the child process grew. It is negative if the child has shrunk.
    package var memoryGrowth: Int?
    /// The highest resident bytes of the child process.
    package var memoryPeak: Int?
    /// The child's process ID.
    package var child: Int?
    /// Whether the child was killed for lack of memory.
    package var isOutOfMemory = false

    /// Events can contain any number, and sums of them must not overflow.
    private static let maxBytes = 1 << 44

    package init() {}

    /// Reads the usage from an event, or returns nil if the event has none of the fields.
    package init?(_ event: CeleryMap) {
        func integer(_ key: String, in range: ClosedRange<Int>) -> Int? {
            event[key]?.intValue.flatMap { range.contains($0) ? $0 : nil }
        }
        cpuTime = event["cpu_time"]?.doubleValue.flatMap { (0..<1e10).contains($0) ? $0 : nil }
        memory = integer("memory", in: 0...Self.maxBytes)
        memoryGrowth = integer("memory_growth", in: -Self.maxBytes...Self.maxBytes)
        memoryPeak = integer("memory_peak", in: 0...Self.maxBytes)
        child = integer("child", in: 1...Int(Int32.max))
        isOutOfMemory = event["out_of_memory"]?.boolValue == true
        guard self != RunUsage() else { return nil }
    }
}
