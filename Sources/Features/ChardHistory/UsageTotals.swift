import ChardMonitorModel
import GRDB

/// What the measured runs used together. Not every worker and pool measures, so each sum has its own count.
package struct UsageTotals: Sendable, Hashable {
    private var cpuSum = 0.0
    package private(set) var cpuRuns = 0
    private var growthSum = 0.0
    package private(set) var memoryRuns = 0
    /// The highest memory peak in bytes, or 0 if it is unknown.
    private var highestPeak = 0
    private var kills = 0

    package init() {}

    /// The total CPU time in seconds.
    package var cpuTime: Double? { cpuRuns > 0 ? cpuSum : nil }
    package var cpuTimePerRun: Double? { cpuTime.map { $0 / Double(cpuRuns) } }
    /// The total growth in bytes. Runs that shrink their child process cancel those that grow it.
    package var memoryGrowth: Double? { memoryRuns > 0 ? growthSum : nil }
    package var memoryGrowthPerRun: Double? { memoryGrowth.map { $0 / Double(memoryRuns) } }
    package var memoryPeak: Int? { highestPeak > 0 ? highestPeak : nil }
    /// Child processes that were killed for lack of memory. Nil if no run's memory was measured.
    package var outOfMemory: Int? { kills > 0 || memoryRuns > 0 || highestPeak > 0 ? kills : nil }

    package mutating func add(_ run: RunUsage) {
        if let seconds = run.cpuTime {
            cpuSum += seconds
            cpuRuns += 1
        }
        if let bytes = run.memoryGrowth {
            growthSum += Double(bytes)
            memoryRuns += 1
        }
        highestPeak = max(highestPeak, run.highestMemory ?? 0)
        if run.isOutOfMemory { kills += 1 }
    }

    mutating func add(_ other: UsageTotals) {
        cpuSum += other.cpuSum
        cpuRuns += other.cpuRuns
        growthSum += other.growthSum
        memoryRuns += other.memoryRuns
        highestPeak = max(highestPeak, other.highestPeak)
        kills += other.kills
    }

    // MARK: In the table `series`

    static let columns = ["cpu_time", "cpu_runs", "memory_growth", "memory_runs", "memory_peak", "out_of_memory"]

    /// - Parameter first: The index of the first of `columns`.
    init(_ row: Row, at first: Int) {
        cpuSum = row[first]
        cpuRuns = row[first + 1]
        growthSum = row[first + 2]
        memoryRuns = row[first + 3]
        highestPeak = row[first + 4]
        kills = row[first + 5]
    }

    var values: [(any DatabaseValueConvertible)?] { [cpuSum, cpuRuns, growthSum, memoryRuns, highestPeak, kills] }
}

extension RunUsage {
    /// The peak, or else the last size of a child process that was killed before it could report one.
    package var highestMemory: Int? { memoryPeak ?? (isOutOfMemory ? memory : nil) }
}
