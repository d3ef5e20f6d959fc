import CeleryWorker
import Cluster

/// The tasks that `chard worker` includes, with the connections to their servers.
package struct BuiltinTasks: Sendable {
    /// Their sections of queues.yaml.
    package static let sections: [any SettingsSection.Type] = [
        ShardSettings.self, VectorSettings.self, StateSettings.self, InferenceSettings.self, TrainingSettings.self,
    ]

    private let celery: Celery
    private let stores: Stores

    package init(_ celery: Celery) {
        self.celery = celery
        stores = Stores(celery)
        celery.use(stores)
        celery.use(stores.availability)
    }

    /// Their servers that Consul discovers.
    package var discoveryTargets: [ServiceTarget] { stores.targets(celery.configuration) }

    package func register() { Tasks.register(in: celery, stores) }

    package func close() async { await stores.close() }
}
