import CeleryMonitor
import CeleryWorker
import ChardAlerts
import ChardBuiltinTasks
import ChardPostgres
import ChardRedis
import ChardTenantStore

extension Dependency {
    /// The Redis of the shared state, if it is not the result backend.
    static func state(_ configuration: WorkerConfiguration, writes: Bool) -> [Dependency] {
        guard let url = configuration.section(StateSettings.self).url, url != configuration.resultBackend.url else {
            return []
        }
        let key = writes ? configuration.stateNamespace().prefix + "metrics:check" : nil
        return [.redis(ID("redis:state"), "State Redis", RedisClient(url: url), setting: "state.url", key: key)]
    }

    /// One dependency for each of the tenants' PostgreSQL servers and replicas.
    static func shards(_ configuration: WorkerConfiguration, writes: Bool) -> [Dependency] {
        let access = writes ? Access(tables: "tenant_ranges", privileges: ["SELECT"], role: "chard_tenant") : .connect
        var dependencies: [Dependency] = []
        for server in configuration.section(ShardSettings.self).layout?.servers ?? [] {
            // The primary has the number 0, and replicas are numbered from 1.
            for (number, url) in ([server.url] + server.replicas).enumerated() {
                let isReplica = number > 0
                let name = "Shard \(server.name)" + (isReplica ? " replica \(number)" : "")
                var dependency = Dependency.postgres(
                    ID("postgres:shard:\(server.name)" + (isReplica ? ":replica\(number)" : "")),
                    name,
                    subject: name,
                    pool(url),
                    setting: "shards.servers.\(server.name)",
                    isReplica ? .connect : access
                )
                dependency.link = "/shards"
                dependency.isRedundant = isReplica
                dependencies.append(dependency)
            }
        }
        return dependencies
    }

    /// One dependency for each store of `vectors.stores`.
    static func vectorStores(_ configuration: WorkerConfiguration) -> [Dependency] {
        configuration.section(VectorSettings.self).stores.map { settings in
            let store = VectorStoreFactory.store(
                name: settings.name,
                url: settings.url,
                key: settings.apiKey,
                timeout: .seconds(3)
            )
            let name = "Vector store \(store.name)"
            let setting = "vectors.stores.\(store.name)"
            let advice = "Check that it is running and that \(setting) is correct."
            let server = Server(address: store.address, subject: name, advice: advice)

            var dependency = Dependency(ID("vectors:\(store.name)"), name, server: server) {
                do {
                    // Unlike the health endpoints, this needs the API key.
                    _ = try await store.describe("chard-monitor-check")
                    return .ok()
                } catch let error as VectorError {
                    guard case .refused = error.kind else { throw error }
                    let advice = "Check \(setting).api_key. \(DependencyCondition.reason(error))"
                    return .failing("access denied", "\(name) denies access.", advice: advice)
                }
            }
            dependency.link = "/shards"
            return dependency
        }
    }
}
