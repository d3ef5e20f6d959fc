import CeleryWorker
import Cluster

/// The tasks that `chard worker` includes, with the connections to their servers.
package struct BuiltinTasks: Sendable {
    /// The sections of `queues.yaml` that configure the built-in tasks.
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

    /// The tasks' servers that are discovered through Consul.
    package var discoveryTargets: [ServiceTarget] { stores.targets(celery.configuration) }

    /// Registers all built-in tasks with the app.
    package func register() { Tasks.register(in: celery, stores) }

    /// Closes the connections to the stores and model servers.
    package func close() async { await stores.close() }
}
