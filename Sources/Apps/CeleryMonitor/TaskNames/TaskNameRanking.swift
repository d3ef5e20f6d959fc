import ChardHistory

/// What task names are ranked by: `?sort=cpu`.
enum TaskNameRanking: String, CaseIterable, Sendable {
    case name, runs, failed, retried, runtime, p95, cpu, growth, peak

    static let standard = runtime

    /// Sorts with the highest value first and unknown values last. Equal values are sorted by name.
    func sorted(_ names: [TaskNameTotals]) -> [TaskNameTotals] {
        names.map { (value: value($0) ?? -.infinity, totals: $0) }
            .sorted { ($0.value, $1.totals.name) > ($1.value, $0.totals.name) }
            .map(\.totals)
    }

    private func value(_ totals: TaskNameTotals) -> Double? {
        let bucket = totals.bucket
        return switch self {
        case .name: nil
        case .runs: Double(totals.runs)
        case .failed: Double(bucket.failed)
        case .retried: Double(bucket.retried)
        case .runtime: bucket.work
        case .p95: bucket.runtime?.p95
        case .cpu: bucket.usage.cpuTime
        case .growth: bucket.usage.memoryGrowth
        case .peak: bucket.usage.memoryPeak.map(Double.init)
        }
    }
}
