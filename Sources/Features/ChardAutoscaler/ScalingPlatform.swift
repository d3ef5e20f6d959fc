import ChardKubernetes

/// An orchestrator whose services the autoscaler scales.
protocol ScalingPlatform: Sendable {
    /// `Docker` or `Kubernetes`.
    var title: String { get }
    var address: String { get }
    /// The problem to report for a service that does not exist.
    var missingService: String { get }

    /// Leaves out services that do not exist.
    func workloads(named names: [String]) async throws -> [Workload]
}

/// A Swarm service or a Kubernetes Deployment, as it was read.
struct Workload: Sendable {
    var name: String
    var replicas: Int
    var running: Int
    /// The state of a rollout, while there is one.
    var update: String?
    /// Why a replica has no node.
    var placeProblem: String?
    /// Seconds that a replica has to stop.
    var gracePeriod: Double
    /// Cores per replica.
    var cpuLimit: Double?
    /// RFC 3339.
    var updatedAt: String?
    /// Nil on a platform that does not let the autoscaler choose which replica is removed.
    var pods: PodSet?
    /// Sets the number of replicas within a time limit. False if the service has changed since it was read.
    var scale: @Sendable (Int, Duration) async throws -> Bool
}

/// The pods of a Deployment.
struct PodSet: Sendable {
    var client: KubernetesClient
    var deployment: KubernetesDeployment
    var all: [KubernetesPod]
    /// The Chard workers that replied, by the name of their pod.
    var workers: [String: [WorkerGauge.Reading]] = [:]

    /// Whether every running pod has a worker that can be drained. Celery's workers cannot.
    var canDrain: Bool { all.allSatisfy { !$0.isRunning || workers[$0.name] != nil } }
}
