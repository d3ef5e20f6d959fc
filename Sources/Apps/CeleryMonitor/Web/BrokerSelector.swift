import CeleryWorker
import ChardAlerts

/// The broker selector. It is empty if there is only one broker.
struct BrokerSelector: Sendable {
    struct Entry: Sendable {
        var brokerName: String
        var brokerPath: String
        var isCurrent: Bool
        /// Unacknowledged alerts.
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
    /// Its configured name, or its host.
    var brokerName: String {
        settings.alerts.broker ?? celery.configuration.broker.urls.first.map(\.host) ?? "broker"
    }
}
