import ChardConsul
import ChardMonitorModel

/// A service of Chard's, or one that the settings look for in Consul, of which no instance is healthy.
package enum ServiceHealthRule: AlertRule {
    package static let name = "service-health"
    package static let summary = "A Chard service, or one in consul.discover, has no healthy instance in Consul"
    package static let defaults = AlertRuleSettings(hold: 30, severity: .critical)

    package static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        inputs.services?.map { service in
            AlertReading(
                subject: service.name,
                value: service.healthy == 0 ? 1 : 0,
                level: service.healthy == 0 ? .bad : .good,
                text: service.instances.isEmpty
                    ? "service \(service.name) is not registered in Consul"
                    : "service \(service.name) has no healthy instance (\(Format.count(service.instances.count)) "
                        + "registered)",
                advice: "see its health checks on the Services page, and restart it"
            )
        }
    }

    /// Those that matter here, of all that a Consul may know.
    ///
    /// - Parameter wanted: The names in `consul.discover`.
    package static func watched(_ picture: ServicesPicture, wanted: Set<String>) -> [ServicesPicture.Service]? {
        guard picture.time > 0, picture.problem == nil else { return nil }
        let found = picture.services.filter { service in
            wanted.contains(service.name) || service.instances.contains { $0.consul.meta["kind"] != nil }
        }
        let missing = wanted.subtracting(found.map(\.name)).sorted()
        return found + missing.map { ServicesPicture.Service(name: $0, instances: []) }
    }
}
