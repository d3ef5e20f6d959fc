import CeleryWorker
import ChardAdmin
import ChardAutoscaler
import ChardKubernetes

/// The part of `chard check` for Kubernetes. It checks that the Leases and Deployments in the settings can be read.
enum CheckKubernetes {
    static func findings(_ configuration: WorkerConfiguration) async -> [SettingsCheck.Finding] {
        let autoscale = configuration.section(AutoscaleSettings.self)
        let leases = [configuration.beatLease, autoscale.leaseName(configuration)].compactMap { $0 }
        guard !leases.isEmpty || !autoscale.deployments.isEmpty else { return [] }

        do {
            let client = try configuration.kubernetes.client()
            for name in leases { _ = try await client.lease(named: name) }
            for name in autoscale.deployments {
                guard let deployment = try await client.deployment(named: name) else {
                    return [.init(.problem, "kubernetes", "namespace \(client.namespace) has no Deployment \(name)")]
                }
                _ = try await client.pods(of: deployment)
            }
            return [.init(.ok, "kubernetes", "\(client.url) is reachable, namespace \(client.namespace)")]
        } catch {
            // Workers share the settings but need no access, so this is no reason to fail.
            return [.init(.note, "kubernetes", "only beat and the autoscaler need access: \(error)")]
        }
    }
}
