import ChardDocker

/// Scales the replicated services of a Docker swarm.
struct SwarmPlatform: ScalingPlatform {
    let docker: DockerClient
    let title = "Docker"
    let missingService = "the swarm has no replicated service with this name"
    var address: String { "\(docker.url)" }

    func workloads(named names: [String]) async throws -> [Workload] {
        let services = try await docker.services(named: names)
        guard !services.isEmpty else { return [] }
        let allTasks = try await docker.tasks(ofServices: services.map(\.id))
        return services.compactMap { service in
            guard let replicas = service.replicas else { return nil }
            let tasks = allTasks.filter { $0.serviceID == service.id }
            return Workload(
                name: service.name,
                replicas: replicas,
                running: tasks.count(where: \.isRunning),
                update: service.isUpdating ? service.updateState : nil,
                placeProblem: tasks.first(where: \.hasNoPlace).map { $0.problem ?? "no node has accepted them yet" },
                gracePeriod: service.stopGracePeriod,
                cpuLimit: service.cpuLimit,
                updatedAt: service.updatedAt,
                scale: { replicas, timeout in try await docker.scale(service, to: replicas, within: timeout) }
            )
        }
    }
}
