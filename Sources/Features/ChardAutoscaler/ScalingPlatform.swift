import ChardKubernetes

/// An orchestrator whose services the autoscaler scales.
protocol ScalingPlatform: Sendable {
    /// The platform's name in messages: `Docker` or `Kubernetes`.
    var title: String { get }
    /// The address of the platform's API.
    var address: String { get }
    /// The problem to report for a service that does not exist.
    var missingService: String { get }

    /// Reads the services with these names, and leaves out those that do not exist.
    func workloads(named names: [String]) async throws -> [Workload]
}

/// A Swarm service or a Kubernetes Deployment, as it was read.
struct Workload: Sendable {
    var name: String
    /// The number of replicas that the platform is asked to run, and the number that run.
    var replicas: Int
    var running: Int
    /// The state of a rollout, while there is one.
    var update: String?
    /// Why a replica has no node.
    var placeProblem: String?
    /// The seconds that a replica has to stop.
    var gracePeriod: Double
    /// The cores that each replica may use.
    var cpuLimit: Double?
    /// When the workload last changed, in RFC 3339.
    var updatedAt: String?
    /// The pods, or nil on a platform that does not let the autoscaler choose which replica is removed.
    var pods: PodSet?
    /// Sets the number of replicas within a timeout. It returns false if the service has changed since it was read.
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
