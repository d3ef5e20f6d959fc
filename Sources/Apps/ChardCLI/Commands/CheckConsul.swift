import CeleryWorker
import ChardAdmin
import ChardConsul
import ChardServices

/// The part of `chard check` for Consul.
enum CheckConsul {
    /// Checks that Consul is reachable, and that the token has the required permissions. There are no findings if
    /// Consul is not configured.
    static func findings(_ configuration: WorkerConfiguration) async -> [SettingsCheck.Finding] {
        let settings = configuration.consul
        guard let url = settings.url else { return [] }
        do {
            guard let client = try settings.client()?.within(.seconds(5)) else { return [] }
            let missing = try await client.missing(requiredPermissions(configuration))
            guard missing.isEmpty else {
                let list = missing.map { "\($0)" }.joined(separator: ", ")
                let text = "the token lacks permissions: \(list); see docs/security/permissions.md"
                return [.init(.problem, "consul rights", text)]
            }
            return [.init(.ok, "consul", "\(url) is reachable, and the token has the required permissions")]
        } catch {
            return [.init(.problem, "consul", "\(error)")]
        }
    }

    /// The permissions that the enabled features need.
    private static func requiredPermissions(_ configuration: WorkerConfiguration) -> [ConsulPermission] {
        let settings = configuration.consul
        var permissions: [ConsulPermission] = []
        if settings.registers {
            permissions.append(ConsulPermission(.write, "service", configuration.consulService(kind: "worker")))
        }
        permissions += settings.discover.serviceNames.sorted().map { ConsulPermission(.read, "service", $0) }
        if settings.watchesSettings { permissions.append(ConsulPermission(.read, "key", settings.settingsPrefix)) }
        if configuration.beat.lock == .consul {
            permissions.append(ConsulPermission(.write, "key", settings.leadersPrefix))
        }
        return permissions
    }
}
