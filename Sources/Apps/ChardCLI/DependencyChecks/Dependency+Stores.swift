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

    /// The tenants' PostgreSQL servers and their replicas.
    static func shards(_ configuration: WorkerConfiguration, writes: Bool) -> [Dependency] {
        let access = writes ? Access(tables: "tenant_ranges", privileges: ["SELECT"], role: "chard_tenant") : .connect
        return (configuration.section(ShardSettings.self).layout?.servers ?? []).flatMap { server in
            ([server.url] + server.replicas).enumerated().map { number, url in
                let name = "Shard \(server.name)" + (number == 0 ? "" : " replica \(number)")
                var dependency = Dependency.postgres(
                    ID("postgres:shard:\(server.name)" + (number == 0 ? "" : ":replica\(number)")),
                    name,
                    subject: name,
                    pool(url),
                    setting: "shards.servers.\(server.name)",
                    number == 0 ? access : .connect
                )
                (dependency.link, dependency.isRedundant) = ("/shards", number > 0)
                return dependency
            }
        }
    }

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
