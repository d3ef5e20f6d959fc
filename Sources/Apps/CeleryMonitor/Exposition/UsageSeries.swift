import CeleryWorker
import ChardHistory
import ChardMonitorModel

/// What the measured runs of one task name have used since the monitor started.
struct UsageSeries: Sendable {
    private var totals = UsageTotals()
    /// The highest memory peaks of the last two periods that had a run, so that the gauge can fall again.
    private struct Peaks: Sendable {
        /// The number of the current period.
        var period: Int
        var current: Int
        var previous: Int

        var highest: Int { max(current, previous) }
    }

    private var peaks: Peaks?

    /// The length of a period in seconds.
    private static let period = 300.0

    mutating func add(_ run: RunUsage, now: Double) {
        totals.add(run)
        guard let peak = run.highestMemory else { return }
        let period = Int(now / Self.period)
        if let peaks, peaks.period == period {
            self.peaks?.current = max(peaks.current, peak)
        } else {
            peaks = Peaks(period: period, current: peak, previous: peaks?.current ?? 0)
        }
    }

    /// Writes the metrics of all task names, which are the keys of `series`.
    static func write(_ series: [String: UsageSeries], to text: inout PrometheusText) {
        func family(_ name: String, _ kind: PrometheusText.Kind, _ help: String, _ value: (UsageSeries) -> Double?) {
            text.family(name, kind, help)
            for (task, usage) in series {
                if let value = value(usage) { text.sample([("task", task)], value) }
            }
        }

        family("chard_monitor_task_cpu_seconds_total", .counter, "CPU time of a task's runs") { $0.totals.cpuTime }
        family("chard_monitor_task_memory_growth_bytes", .gauge, "Net growth of child processes during a task's runs") {
            $0.totals.memoryGrowth
        }
        family("chard_monitor_task_memory_peak_bytes", .gauge, "Highest memory of a child process in recent runs") {
            $0.peaks.map { Double($0.highest) }
        }
        family("chard_monitor_task_out_of_memory_total", .counter, "Runs that were killed for lack of memory") {
            $0.totals.outOfMemory.map(Double.init)
        }
    }
}
