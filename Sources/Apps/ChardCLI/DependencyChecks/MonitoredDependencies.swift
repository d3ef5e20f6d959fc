import CeleryMonitor
import CeleryWorker
import ChardAlerts

/// The dependencies whose settings the monitor does not know. To add a kind, add a line here.
enum MonitoredDependencies {
    /// - Parameter writes: False for a read-only monitor, whose users may not be allowed to write.
    static func all(_ configuration: WorkerConfiguration, writes: Bool) -> [Dependency] {
        Dependency.state(configuration, writes: writes)
            + stores(configuration, writes: writes)
            + Dependency.outbox(configuration, writes: writes)
    }

    /// The shards, vector stores and model servers.
    static func stores(_ configuration: WorkerConfiguration, writes: Bool) -> [Dependency] {
        Dependency.shards(configuration, writes: writes) + Dependency.vectorStores(configuration)
            + Dependency.modelServers(configuration)
    }
}
