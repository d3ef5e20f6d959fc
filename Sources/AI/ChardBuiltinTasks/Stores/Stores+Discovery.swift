import CeleryWorker
import ChardAIClients
import ChardIO
import ChardInference
import ChardPostgres
import ChardRedis
import ChardTenantStore
import Cluster
import Foundation

extension Stores {
    /// The services that stand for the servers behind the tasks (`consul.discover`).
    func targets(_ configuration: WorkerConfiguration) -> [ServiceTarget] {
        let discover = configuration.consul.discover
        var targets: [ServiceTarget] = []
        if let service = discover.state, let url = configuration.section(StateSettings.self).url {
            targets.append(ServiceTarget(service, for: url.servers, .redis))
        }
        for server in configuration.section(ShardSettings.self).layout?.servers ?? [] {
            guard let service = discover.shards[server.name] else { continue }
            targets.append(ServiceTarget(service, for: [ServerAddress(server.url.host, server.url.port)], .postgres))
        }
        for store in configuration.section(VectorSettings.self).stores {
            guard let service = discover.vectors[store.name] else { continue }
            targets.append(ServiceTarget(service, for: [ServerAddress(store.url.host, store.url.port)], .web))
        }
        if let service = discover.inference { targets.append(inferenceTarget(service)) }
        return targets
    }

    /// All instances that are found take the place of those of the settings, and speak as the first of these.
    private func inferenceTarget(_ service: DiscoverSettings.Service) -> ServiceTarget {
        let inference = inference.service
        let configured = inference.configuration.instances
        let model = configured.first ?? ModelInstance(address: "http://localhost:11434")
        return ServiceTarget(service) { found in
            inference.use(found.isEmpty ? configured : found.map { Self.instance(like: model, at: $0) })
        }
    }

    private static func instance(like model: ModelInstance, at server: ServerAddress) -> ModelInstance {
        var instance = model
        guard var parts = URLComponents(string: model.address) else { return instance }
        parts.host = server.host.contains(":") ? "[\(server.host)]" : server.host
        parts.port = server.port
        instance.address = parts.string ?? model.address
        return instance
    }
}
