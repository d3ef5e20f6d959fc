import ChardHistory
import ChardMonitorModel

/// Which waiting time a page can show. The time with the broker and the time without it are never combined.
struct WaitingTime {
    static let advice = "To include it, set task_send_sent_event = True in the apps that send the tasks."

    private let runs: Int
    private let runsWithBroker: Int

    init(_ buckets: [SeriesBucket]) {
        runs = buckets.reduce(0) { $0 + $1.started }
        runsWithBroker = buckets.reduce(0) { $0 + $1.queueTimeRuns }
    }

    /// Whether the time in the broker is known for any run.
    var hasBroker: Bool { runsWithBroker > 0 }
    /// Whether the time in the broker is missing for over 5% of the runs. A few always lack it, such as redelivered
    /// ones.
    var lacksBroker: Bool { Double(runsWithBroker) < 0.95 * Double(runs) }

    /// The caption of a figure that shows `queueTime` if `hasBroker`, and otherwise `waiting`.
    var scope: String {
        guard hasBroker else { return "without the broker" }
        return lacksBroker ? "with broker, \(Format.percent(share))" : "with the broker"
    }

    /// A note on how to include the time in the broker, or nil if it is not missing.
    var hint: String? {
        guard lacksBroker else { return nil }
        let which = hasBroker ? " for \(Format.percent(1 - share)) of the runs" : ""
        return "The time in the broker is unknown\(which). \(Self.advice)"
    }

    private var share: Double { Double(runsWithBroker) / Double(max(1, runs)) }

    /// Formats the wait of one run, as `1.2 s` if the time in the broker is known, or else as `183 µs in worker`.
    static func text(withBroker: Double?, inWorker: Double?) -> String? {
        withBroker.map { Format.duration($0) } ?? inWorker.map { "\(Format.duration($0)) in worker" }
    }
}
