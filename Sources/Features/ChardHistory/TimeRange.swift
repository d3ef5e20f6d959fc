import ChardMonitorModel

/// How far back charts look: `?range=1h`.
package enum TimeRange: String, CaseIterable, Sendable {
    case quarter = "15m"
    case hour = "1h"
    case sixHours = "6h"
    case day = "24h"
    case week = "7d"

    /// Seconds.
    package var length: Double {
        switch self {
        case .quarter: 900
        case .hour: 3600
        case .sixHours: 21_600
        case .day: 86_400
        case .week: 604_800
        }
    }

    /// Of one point of a chart; seconds.
    package var step: Double {
        switch self {
        case .quarter: 20
        case .hour: 60
        case .sixHours: 300
        case .day: 1200
        case .week: 7200
        }
    }

    package var words: String {
        switch self {
        case .quarter: "last 15 minutes"
        case .hour: "last hour"
        case .sixHours: "last 6 hours"
        case .day: "last 24 hours"
        case .week: "last 7 days"
        }
    }

    /// From its first step to the end of the one that is running.
    package func bounds(now: Double = Format.now) -> (from: Double, to: Double) {
        let to = ((now / step).rounded(.down) + 1) * step
        return (to - length, to)
    }
}
