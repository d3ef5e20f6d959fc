import CeleryProtocol
import ChardMonitorModel
import OrderedCollections

/// A change of a service's replicas, or one that was refused or failed: the event `autoscaler-decision`.
package struct DecisionRecord: Sendable, Hashable {
    /// Seconds since 1970.
    package var time: Double
    /// `autoscaler@host`.
    package var autoscaler: String
    package var service: String
    package var from: Int
    package var to: Int
    /// Which rule asked for it: `queue_length`.
    package var rule: String
    package var reason: String
    package var isApplied: Bool
    package var isDryRun: Bool
    package var error: String?
    package var metrics: [String: Double]
}

extension DecisionRecord {
    /// Nil for any other event.
    ///
    /// - Parameter now: When it came, by this machine's clock.
    init?(_ event: CeleryMap, now: Double) {
        guard event["type"]?.stringValue == "autoscaler-decision", let service = event["service"]?.stringValue,
            !service.isEmpty
        else { return nil }
        func text(_ key: String, _ limit: Int) -> String? {
            event[key]?.stringValue.map { TaskEventReading.cut($0, to: limit) }
        }
        self.init(
            time: TaskEventReading.time(event["timestamp"], now: now),
            autoscaler: text("hostname", 255) ?? "",
            service: TaskEventReading.cut(service, to: 255),
            from: ScaledService.count(event["from"]) ?? 0,
            to: ScaledService.count(event["to"]) ?? 0,
            rule: text("rule", 64) ?? "",
            reason: text("reason", 1000) ?? "",
            isApplied: event["applied"]?.boolValue ?? false,
            isDryRun: event["dry_run"]?.boolValue ?? false,
            error: text("error", 1000),
            metrics: ScaledService.metrics(event["metrics"])
        )
    }
}
