import Foundation
import GRDB

/// The columns of the table `series` that are not counts of events.
struct SeriesMeasures {
    var runtime = LogHistogram()
    var waiting = LogHistogram()
    var queueTime = LogHistogram()
    var usage = UsageTotals()

    static let columns = ["runtime", "waiting", "queue_time"] + UsageTotals.columns

    /// Adds the measures of a row.
    ///
    /// - Parameter first: The index in the row of the first of `columns`.
    mutating func add(_ row: Row, at first: Int) {
        if let bytes = row[first] as Data? { runtime.add(LogHistogram(bytes)) }
        if let bytes = row[first + 1] as Data? { waiting.add(LogHistogram(bytes)) }
        if let bytes = row[first + 2] as Data? { queueTime.add(LogHistogram(bytes)) }
        usage.add(UsageTotals(row, at: first + 3))
    }

    /// The values to store, in the order of `columns`.
    var values: [(any DatabaseValueConvertible)?] {
        [runtime, waiting, queueTime].map { $0.isEmpty ? nil : $0.bytes } + usage.values
    }
}

extension SeriesBucket {
    mutating func set(_ measures: SeriesMeasures) {
        runtime = measures.runtime.percentiles
        waiting = measures.waiting.percentiles
        queueTime = measures.queueTime.percentiles
        queueTimeRuns = measures.queueTime.total
        usage = measures.usage
    }
}
