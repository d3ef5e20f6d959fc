import CeleryWorker
import ChardAdmin
import ChardIO
import ChardMonitorModel
import ChardWeb
import Logging

extension MonitorSettings {
    /// The monitor's part of `chard check --security`. Empty while it is a local tool without logins, as by default.
    package var securityFindings: [SecurityFinding] {
        let isLocal = HostName.isLoopback(address)
        guard !isLocal || access.isConfigured || access.isOpen else { return [] }
        return [transportFinding(isLocal: isLocal), accessFinding(isLocal: isLocal)]
    }

    private func transportFinding(isLocal: Bool) -> SecurityFinding {
        var finding = SecurityFinding.listener(
            "monitor",
            hasTLS: tls != nil,
            isLocal: isLocal,
            exposed: "passwords, tokens and task arguments"
        )
        if finding.level == .problem, access.isSecure {
            finding.level = .note
            finding.text = "serves plain HTTP to the HTTPS proxy in front of it"
        }
        return finding
    }

    private func accessFinding(isLocal: Bool) -> SecurityFinding {
        if tls?.requiresClientCertificate == true { return .ok("monitor.access", "requires a client certificate") }
        guard access.isConfigured else {
            return SecurityFinding(
                isLocal ? .note : .problem,
                "monitor.access",
                "there is no login, so every visitor can read tasks and control workers",
                fix: "configure users, tokens, jwt or oidc; see docs/operate/monitor-access.md"
            )
        }
        guard access.openMetrics, !isLocal else { return .ok("monitor.access", "requires a login") }
        return SecurityFinding(
            .note,
            "monitor.access",
            "requires a login, except for /metrics, which shows the names of tasks, queues and workers",
            fix: "set monitor.access.open_metrics: false, and give Prometheus a token"
        )
    }

    /// - Throws: `MonitorError` if other machines could reach the monitor without a login, unless `access.open` is set.
    func checkAuthentication(logger: Logger) throws {
        guard !access.isConfigured else { return }
        let risk = "anyone who can reach \(address) can view and change everything"
        if access.isOpen {
            logger.warning("monitor: authentication is off: \(risk); configure monitor.access to require a login")
        } else if !HostName.isLoopback(address) {
            throw MonitorError(
                "cannot start the monitor without authentication: \(risk); configure users, tokens, jwt or oidc "
                    + "in monitor.access, listen on 127.0.0.1, or set monitor.access.open: true"
            )
        }
    }
}
