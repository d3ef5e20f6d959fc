import CeleryWorker
import ChardAMQP
import ChardAlerts

/// The switch between the brokers of one monitor; empty where there is only one.
struct BrokerChoice: Sendable {
    struct Entry: Sendable {
        var brokerName: String
        var brokerPath: String
        var isCurrent: Bool
        /// Alerts that nobody has acknowledged.
        var brokerAlerts: String?
    }

    let monitors: [Monitor]

    init(_ monitors: [Monitor]) { self.monitors = monitors.count > 1 ? monitors : [] }

    func entries(at monitor: Monitor) -> [Entry] {
        monitors.map { one in
            let alerts = one.alerts.open.count
            return Entry(
                brokerName: one.brokerName,
                brokerPath: "\(one.settings.urlPrefix)/",
                isCurrent: one.settings.urlPrefix == monitor.settings.urlPrefix,
                brokerAlerts: alerts > 0 ? "\(alerts)" : nil
            )
        }
    }
}

extension Monitor {
    /// As the settings call it, else its host.
    var brokerName: String {
        settings.alerts.broker ?? celery.configuration.broker.urls.first.map(\.host) ?? "broker"
    }
}
