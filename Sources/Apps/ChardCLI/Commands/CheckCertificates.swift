import CeleryMonitor
import CeleryWorker
import ChardAdmin
import ChardGateway
import ChardIO
import ChardNIOTLS
import ChardServices

/// What `chard check` reports about certificate files.
enum CheckCertificates {
    /// Reports each certificate's expiry, and whether the servers can use their certificates with their keys.
    static func findings(_ configuration: WorkerConfiguration) -> [SettingsCheck.Finding] {
        var servers: [String: TLSSettings?] = [
            "monitor": configuration.section(MonitorSettings.self).tls,
            "gateway": configuration.section(GatewaySettings.self).tls,
        ]
        if configuration.health.port != nil { servers["health"] = configuration.health.tls }

        let statuses = configuration.certificateFiles(of: nil, servers: servers).map { CertificateStatus($0) }
        var findings = statuses.map { SettingsCheck.Finding(level(of: $0), "certificates", $0.text) }
        guard statuses.allSatisfy({ $0.level != .unusable }) else { return findings }

        for case (let name, let tls?) in servers.sorted(by: { $0.key < $1.key }) {
            do {
                _ = try Certificate.read(tls, name)
            } catch {
                findings.append(.init(mayRunElsewhere(name) ? .note : .problem, "certificates", "\(name): \(error)"))
            }
        }
        return findings
    }

    private static func level(of status: CertificateStatus) -> SettingsCheck.Level {
        switch status.level {
        case .ok: .ok
        case .expiring: .note
        case .expired: .problem
        case .unusable: status.expiry == nil && mayRunElsewhere(status.file.setting) ? .note : .problem
        }
    }

    /// Whether a setting belongs to the monitor or the gateway. They may run on other machines, which have their files.
    private static func mayRunElsewhere(_ setting: String) -> Bool {
        setting.hasPrefix("monitor") || setting.hasPrefix("gateway")
    }
}
