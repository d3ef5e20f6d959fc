import ChardHistory

extension ChartModel {
    /// The chart of the mean CPU time of a task's runs.
    static func cpuTime(_ buckets: [SeriesBucket], link: String) -> ChartModel {
        ChartModel(
            "CPU time",
            note: "mean per run",
            kind: .line,
            unit: "s",
            link: link,
            times: buckets.map(\.time),
            series: [Series(name: "CPU time", color: "series-1", values: buckets.map(\.usage.cpuTimePerRun))]
        )
    }

    /// The chart of the peak memory of a task's child processes, and of their growth per run.
    static func memory(_ buckets: [SeriesBucket], link: String) -> ChartModel {
        func mebibytes(_ bytes: (UsageTotals) -> Double?) -> [Double?] {
            buckets.map { bucket in bytes(bucket.usage).map { $0 / 1_048_576 } }
        }
        return ChartModel(
            "Memory",
            note: "of the child process",
            kind: .line,
            unit: " MiB",
            link: link,
            times: buckets.map(\.time),
            series: [
                Series(name: "peak", color: "series-1", values: mebibytes { $0.memoryPeak.map(Double.init) }),
                Series(name: "growth per run", color: "series-3", values: mebibytes { $0.memoryGrowthPerRun }),
            ]
        )
    }
}
