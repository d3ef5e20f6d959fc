import CeleryProtocol
import CeleryWorker
import ChardKubernetes
import OrderedCollections

/// Prepares the pods of one Deployment for a scale-down, over several rounds.
///
/// 1. The chosen workers are drained, so that none can take a task between the last round and its removal.
/// 2. A worker that reports that it is idle becomes unready, and its pod gets the lowest deletion cost.
/// 3. The replica count drops only by as many pods as are certain to be such pods.
struct PodDrainer: Sendable {
    /// The remote control commands that the drainer sends.
    enum Command: String {
        case drain
        case undrain
    }

    /// Sends a control command to the named workers, and returns their replies.
    typealias Control = @Sendable (_ command: Command, _ nodes: [String]) async throws -> [String: CeleryValue]

    /// The result of one round.
    struct Progress: Sendable, Hashable {
        /// The lowest replica count that is safe now.
        var replicas: Int
        /// The number of pods that are still being prepared.
        var draining = 0
    }

    private enum DrainState: Sendable {
        case busy
        /// The pod can be removed, and has been in that state since this time, in seconds.
        case idle(since: Double)
    }

    /// Seconds to wait for an idle pod to become unready. It never does without a readiness probe on `/ready`.
    static let readinessTimeout = 45.0
    /// A drain lasts for this many rounds, and for at least `minDrainSeconds`.
    private static let roundsPerDrain = 4.0
    private static let minDrainSeconds = 60.0

    private let control: Control
    /// The pods that this drainer has drained, by name.
    private var drained: [String: DrainState] = [:]

    init(control: @escaping Control) { self.control = control }

    /// Creates a drainer that uses remote control. Each drain lasts for several rounds, and then ends by itself.
    ///
    /// - Parameter interval: The seconds between two rounds.
    init(_ celery: Celery, interval: Double) {
        let seconds = max(Self.minDrainSeconds, Self.roundsPerDrain * interval)
        let arguments: CeleryMap = ["seconds": .double(seconds)]
        control = { command, nodes in
            let options = ControlClient.Options(to: nodes, timeout: WorkerGauge.patience)
            let replies = try await celery.control.broadcast(command.rawValue, arguments: arguments, options)
            return Dictionary(replies.map { ($0.node, $0.value) }) { _, last in last }
        }
    }

    /// Takes the next step towards `wanted` replicas, and resumes the pods that are needed again.
    ///
    /// - Parameter interrupts: Whether busy pods may be removed too.
    mutating func step(_ pods: PodSet, wanted: Int, interrupts: Bool, now: Double) async throws -> Progress {
        let replicas = pods.deployment.replicas
        drained = drained.filter { entry in pods.all.contains { $0.name == entry.key } }
        guard pods.all.count <= replicas else {
            // The ReplicaSet has not acted on the last change yet, so the drained pods must stay as they are.
            _ = try await drain(pods.all.filter { drained[$0.name] != nil }, in: pods)
            return Progress(replicas: replicas)
        }

        let runningTasks = pods.workers.mapValues { workers in workers.compactMap(\.running).reduce(0, +) }
        let chosen = RemovalOrder.choose(
            pods.all.count - wanted,
            of: pods.all,
            tasks: runningTasks,
            draining: Set(drained.keys)
        )
        try await resume(pods.all.filter { !chosen.contains($0) }, in: pods)
        guard !chosen.isEmpty else { return Progress(replicas: wanted) }

        let idle = try await drain(chosen.filter(\.isRunning), in: pods)
        let marked = try await updateDeletionCosts(of: chosen, in: pods, now: now) { pod in
            !pod.isRunning || interrupts || idle.contains(pod.name)
        }

        let current = try await pods.client.pods(of: pods.deployment)
        let safe = current.filter { pod in
            guard marked.contains(pod.name) else { return false }
            if interrupts || !pod.isRunning { return true }
            return idle.contains(pod.name) && (!pod.isReady || hasOutlastedReadinessTimeout(pod, now: now))
        }

        let removableCount = RemovalOrder.removable(current, safe: Set(safe.map(\.name)))
        let safeReplicas = max(wanted, current.count - removableCount)
        return Progress(replicas: min(replicas, safeReplicas), draining: chosen.count - removableCount)
    }

    /// Whether the pod has been idle for so long that it will not become unready.
    private func hasOutlastedReadinessTimeout(_ pod: KubernetesPod, now: Double) -> Bool {
        guard let since = idleSince(of: pod) else { return false }
        return now - since >= Self.readinessTimeout
    }

    /// Records which of the chosen pods are idle, and gives exactly those the lowest deletion cost.
    ///
    /// - Returns: The idle pods whose cost was set before this round, so that the ReplicaSet controller has seen it
    ///   too.
    private mutating func updateDeletionCosts(
        of chosen: [KubernetesPod],
        in pods: PodSet,
        now: Double,
        canRemove: (KubernetesPod) -> Bool
    ) async throws -> Set<String> {
        var marked: Set<String> = []
        for pod in chosen {
            let isIdle = canRemove(pod)
            drained[pod.name] = isIdle ? .idle(since: idleSince(of: pod) ?? now) : .busy

            let hasLowestCost = pod.deletionCost == RemovalOrder.cost
            if isIdle != hasLowestCost {
                try await pods.client.setDeletionCost(isIdle ? RemovalOrder.cost : nil, ofPod: pod.name)
            } else if isIdle {
                marked.insert(pod.name)
            }
        }
        return marked
    }

    /// When a drained pod became idle, or nil if it is not.
    private func idleSince(of pod: KubernetesPod) -> Double? {
        guard case .idle(let since) = drained[pod.name] else { return nil }
        return since
    }

    /// Drains the workers of these pods, and returns the names of the pods whose workers are all idle.
    private func drain(_ chosen: [KubernetesPod], in pods: PodSet) async throws -> Set<String> {
        let nodes = Self.nodes(of: chosen, in: pods)
        guard !nodes.isEmpty else { return [] }
        let replies = try await control(.drain, nodes)

        var idleNodes: Set<String> = []
        for (node, reply) in replies {
            if let error = reply["error"]?.stringValue {
                throw AutoscalerError.drainRejected(node: node, reason: error)
            }
            if reply["idle"] == .bool(true) { idleNodes.insert(node) }
        }

        let idle = chosen.filter { pod in
            guard let workers = pods.workers[pod.name] else { return false }
            return workers.allSatisfy { idleNodes.contains($0.node) }
        }
        return Set(idle.map(\.name))
    }

    /// Resumes the pods that this drainer has drained but still needs. A drain by another autoscaler ends by itself,
    /// and an operator's is left alone.
    private mutating func resume(_ kept: [KubernetesPod], in pods: PodSet) async throws {
        for pod in kept where pod.deletionCost == RemovalOrder.cost {
            try await pods.client.setDeletionCost(nil, ofPod: pod.name)
        }
        let nodes = Self.nodes(of: kept.filter { drained[$0.name] != nil }, in: pods)
        if !nodes.isEmpty { _ = try await control(.undrain, nodes) }
        for pod in kept { drained.removeValue(forKey: pod.name) }
    }

    /// The node names of the workers in these pods.
    private static func nodes(of chosen: [KubernetesPod], in pods: PodSet) -> [String] {
        chosen.flatMap { pods.workers[$0.name] ?? [] }.map(\.node)
    }
}
