import CeleryWorker
import ChardAdmin

extension GatewaySettings {
    /// The findings of `chard check` about allowed destinations that no webhook can reach. It resolves host names and
    /// connects to nothing.
    package func webhookFindings() async -> [SettingsCheck.Finding] {
        var findings: [SettingsCheck.Finding] = []
        for client in access.clients.values.sorted(by: { $0.name < $1.name }) {
            guard let policy = client.webhooks else { continue }
            let setting = "gateway.clients.\(client.name).webhooks"
            for url in policy.allowed where !url.isWildcard {
                guard let addresses = await WebhookSender.addresses(of: url.host) else {
                    findings.append(.init(.problem, "webhooks", "cannot resolve \(url.host); check \(setting).allow"))
                    continue
                }
                if !addresses.contains(where: { policy.allows(address: $0, of: url) }) {
                    let text =
                        "\(url.host) has the private address \(addresses[0]); add its network to \(setting).networks"
                    findings.append(.init(.problem, "webhooks", text))
                }
            }
        }
        return findings
    }
}
