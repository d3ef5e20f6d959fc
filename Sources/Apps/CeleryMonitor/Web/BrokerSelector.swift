import CeleryWorker
import ChardAlerts

/// The menu that switches between the monitored brokers. It is empty if there is only one.
struct BrokerSelector: Sendable {
    struct Entry: Sendable {
        var brokerName: String
        var brokerPath: String
        var isCurrent: Bool
        /// The number of unacknowledged alerts, or nil if there are none.
        var brokerAlerts: String?
    }

    let monitors: [Monitor]

    init(_ monitors: [Monitor]) { self.monitors = monitors.count > 1 ? monitors : [] }

    /// The entries of the menu, as the pages of `current` show it.
    func entries(at current: Monitor) -> [Entry] {
        monitors.map { monitor in
            let alerts = monitor.alerts.open.count
            return Entry(
                brokerName: monitor.brokerName,
                brokerPath: "\(monitor.settings.urlPrefix)/",
                isCurrent: monitor.settings.urlPrefix == current.settings.urlPrefix,
                brokerAlerts: alerts > 0 ? "\(alerts)" : nil
            )
        }
    }
}

extension Monitor {
    /// The broker's configured name, or else its host.
    var brokerName: String {
        settings.alerts.broker ?? celery.configuration.broker.urls.first.map(\.host) ?? "broker"
    }
}
