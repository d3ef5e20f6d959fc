import CeleryWorker
import ChardIO
import ChardWeb

extension MonitorSettings {
    /// The monitor's part of `chard check --security`. Empty while it is a local tool without logins, as by default.
    package var securityFindings: [SecurityFinding] {
        let isLocal = HostName.isLoopback(address)
        guard !isLocal || access.isConfigured || access.isOpen else { return [] }
        var transport = SecurityFinding.listener(
            "monitor",
            hasTLS: tls != nil,
            isLocal: isLocal,
            exposed: "passwords, tokens and task arguments"
        )
        if transport.level == .problem, access.isSecure {
            (transport.level, transport.text) = (.note, "serves plain HTTP to the HTTPS proxy in front of it")
        }
        if tls?.requiresClientCertificate == true {
            return [transport, .ok("monitor.access", "requires a client certificate")]
        }
        guard access.isConfigured else {
            let open = SecurityFinding(
                isLocal ? .note : .problem,
                "monitor.access",
                "there is no login, so every visitor can read tasks and control workers",
                fix: "configure users, tokens, jwt or oidc; see docs/monitor-access.md"
            )
            return [transport, open]
        }
        guard access.openMetrics, !isLocal else { return [transport, .ok("monitor.access", "requires a login")] }
        let metrics = SecurityFinding(
            .note,
            "monitor.access",
            "requires a login, except for /metrics, which shows the names of tasks, queues and workers",
            fix: "set monitor.access.open_metrics: false, and give Prometheus a token"
        )
        return [transport, metrics]
    }

}
