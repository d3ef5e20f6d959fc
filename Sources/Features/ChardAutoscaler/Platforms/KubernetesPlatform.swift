import ChardKubernetes

/// Scales the Deployments of one Kubernetes namespace.
struct KubernetesPlatform: ScalingPlatform {
    let client: KubernetesClient
    let title = "Kubernetes"
    var address: String { client.url }
    var missingService: String { "namespace \(client.namespace) has no Deployment with this name" }

    func workloads(named names: [String]) async throws -> [Workload] {
        var workloads: [Workload] = []
        for name in names {
            guard let deployment = try await client.deployment(named: name) else { continue }
            let pods = try await client.pods(of: deployment)
            workloads.append(
                Workload(
                    name: name,
                    replicas: deployment.replicas,
                    running: pods.count(where: \.isRunning),
                    update: deployment.isUpdating ? "in progress" : nil,
                    placeProblem: pods.lazy.compactMap(\.schedulingProblem).first,
                    gracePeriod: deployment.gracePeriod,
                    cpuLimit: deployment.cpuLimit,
                    // A Deployment does not record when it was scaled, so its newest pod stands in for that.
                    updatedAt: pods.compactMap(\.createdAt).max(),
                    pods: PodSet(client: client, deployment: deployment, all: pods),
                    scale: { replicas, timeout in
                        var client = client
                        client.timeout = min(client.timeout, timeout)
                        return try await client.scale(deployment, to: replicas)
                    }
                )
            )
        }
        return workloads
    }
}
