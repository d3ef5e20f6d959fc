import CeleryWorker
import ChardHistory
import ChardMonitorModel
import ChardServices
import Foundation

/// How the monitor fares. Anybody may ask, so that it gives no reasons; the pages do.
package struct MonitorHealth: HealthSource {
    private let monitor: Monitor

    init(_ monitor: Monitor) { self.monitor = monitor }

    package var kind: String { "monitor" }
    package var name: String { "monitor-\(monitor.celery.processID)@\(Hostname.full)" }
    package var tags: [String] { [] }

    /// The monitor shows what it knows while a server is away, so that only its own history can make it fail.
    package func health() async -> ProcessHealth {
        let picture = monitor.broker.picture
        // Without the management API there are no figures, and nobody asked for any.
        let isAsked = monitor.broker.expectsMetrics
        let isBrokerKnown = !isAsked || picture.time > 0 && picture.problem == nil
        let canRead = (try? await monitor.history.size()) != nil
        let upkeep: ProcessHealth.Verdict =
            monitor.celery.troubles.verdict == .fine ? .fine : .impaired("a background job is failing; see the log")
        return ProcessHealth(checks: [
            .init("history", canRead ? upkeep : .failing("cannot read the history")),
            .init("broker", isBrokerKnown ? .fine : .impaired("broker metrics are missing or incomplete")),
            .init("events", monitor.fleet.isListening ? .fine : .impaired("not receiving events")),
        ])
    }

    /// `/metrics` of the monitor has many more, from `Exposition`.
    package func metrics() -> [HealthMetric] { [] }
}

extension Monitor {
    var certificates: CertificateReport {
        let files = celery.configuration.certificateFiles(of: "monitor", servers: ["monitor": settings.tls])
        return CertificateReport(files, isDetailed: false)
    }
}

extension MonitorServer {
    package var health: MonitorHealth { MonitorHealth(monitor) }
}
