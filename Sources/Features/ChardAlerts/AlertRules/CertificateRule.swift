import CeleryProtocol
import CeleryWorker
import ChardMonitorModel
import ChardServices

/// Certificates of the monitor and of Chard workers that were not renewed in time.
package enum CertificateRule: AlertRule {
    package static let name = "certificate-expiry"
    package static let summary =
        "A certificate of the monitor or of a Chard worker expires soon, has expired or cannot be used"
    package static let defaults = AlertRuleSettings(hold: 60, severity: .critical)

    /// Returns one reading per path, so that a file that a hundred workers share raises one alert.
    package static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        let workers = inputs.workers.filter(\.isAlive).map { worker in
            (worker.name, inputs.reports[worker.name]?.stats?["chard"]?["certificates"])
        }

        var worst: [String: (level: CertificateStatus.Level, text: String)] = [:]
        for (holder, entries) in [("the monitor", inputs.certificates)] + workers {
            for entry in entries?.arrayValue ?? [] {
                guard let path = entry["file"]?.stringValue, let text = entry["text"]?.stringValue,
                    let level = entry["state"]?.stringValue.flatMap({ CertificateStatus.Level(rawValue: $0) })
                else { continue }
                if let earlier = worst[path]?.level, earlier != .ok, level != .expired { continue }
                worst[path] = (level, "on \(holder), \(text)")
            }
        }

        return worst.sorted { $0.key < $1.key }.map { path, status in
            AlertReading(
                subject: path,
                value: status.level == .ok ? 0 : 1,
                level: status.level == .ok ? .good : .bad,
                text: status.text,
                advice: "check the job that renews the certificates; Chard uses new files without a restart",
                severityLimit: status.level == .expired ? .critical : .warning
            )
        }
    }

    /// A monitor that has just started has not heard from all workers yet.
    package static func canTell(_ subject: String, _ inputs: AlertInputs, _ settings: AlertRuleSettings) -> Bool {
        inputs.watched >= 60
    }
}
