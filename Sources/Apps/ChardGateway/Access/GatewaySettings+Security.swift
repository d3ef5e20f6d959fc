import CeleryWorker
import ChardAdmin
import ChardWeb

extension GatewaySettings {
    /// The gateway's part of `chard check --security`. Empty if it has no clients.
    package var securityFindings: [SecurityFinding] {
        guard !clientNames.isEmpty else { return [] }
        let transport = SecurityFinding.listener(
            "gateway",
            hasTLS: tls != nil,
            isLocal: HostName.isLoopback(address),
            exposed: "API keys, tokens and task arguments"
        )

        let unrestrictedClients = clientNames.filter { access.clients[$0]?.policy.allowsEveryTask == true }
        let permissions = unrestrictedClients.map { name in
            SecurityFinding(
                .note,
                "gateway.clients.\(name)",
                "the client can send every task of your application",
                fix: "list the tasks that it needs instead of *; see docs/extras/gateway-access.md"
            )
        }
        return [transport] + permissions
    }
}
