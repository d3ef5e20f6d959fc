import ChardHistory
import ChardMonitorModel

/// The part of a time range for which the history has data, in steps that are fine enough to show it.
struct ChartWindow: Sendable, Hashable {
    /// The start and the end, in seconds since 1970.
    var from: Double
    var to: Double
    /// Seconds per point.
    var step: Double

    /// The possible steps in seconds: that of the history's finest counts, then those of the ranges.
    private static let steps = [10] + TimeRange.allCases.map(\.step)
    private static let maxPoints = 60.0

    /// - Parameter since: The time of the oldest data, if there is any.
    init(_ range: TimeRange, since: Double?, now: Double) {
        let age = max(0, now - (since ?? now))
        let step = min(range.step, Self.steps.first { age / $0 < Self.maxPoints } ?? range.step)
        self.step = step

        to = ((now / step).rounded(.down) + 1) * step
        let first = ((now - age) / step).rounded(.down) * step
        from = max(to - range.length, min(first, to - Double(ChartModel.minPoints) * step))
    }

    init(_ range: TimeRange, _ history: History, now: Double = Format.now) async {
        // If the history cannot be read, show the whole range.
        let since: Double?
        do {
            since = try await history.oldestData()
        } catch {
            since = 0
        }
        self.init(range, since: since, now: now)
    }

    /// The start of each point.
    var times: [Double] { Array(stride(from: from, to: to, by: step)) }
}
