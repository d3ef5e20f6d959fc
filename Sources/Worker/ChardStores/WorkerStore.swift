import ChardClient

/// A result store that also holds what only running tasks need.
package protocol WorkerStore: ResultStore, TokenStore {
    func checkpoints(_ settings: WorkerSettings) -> any CheckpointLedger
    var onceLedger: any OnceLedger { get }
    func leases(_ configuration: WorkerConfiguration) -> (any LeaseLedger)?
}

extension Celery {
    package var workerStore: (any WorkerStore)? { resultStore as? any WorkerStore }
    /// Holds leases, steps and checkpoints. Unlike ``workerStore``, it also exists without a result backend.
    package var taskStore: (any WorkerStore)? { stores == nil ? store : workerStore }
}

extension RedisResults: WorkerStore {
    package func checkpoints(_ settings: WorkerSettings) -> any CheckpointLedger {
        CheckpointStore(
            client: client,
            results: commands,
            expires: settings.checkpointExpires,
            limit: settings.checkpointLimit
        )
    }

    package var onceLedger: any OnceLedger { OnceStore(client: client, results: commands) }

    package func leases(_ configuration: WorkerConfiguration) -> (any LeaseLedger)? {
        LeaseStore(
            client: client,
            results: commands,
            duration: configuration.worker.leaseDuration,
            virtualHost: configuration.broker.urls.first?.virtualHost ?? "/"
        )
    }
}
