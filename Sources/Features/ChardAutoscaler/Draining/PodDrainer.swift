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
    /// Sends a control command to the named workers, and returns their replies.
    typealias Control = @Sendable (_ command: String, _ nodes: [String]) async throws -> [String: CeleryValue]

    struct Progress: Sendable, Hashable {
        /// The lowest replica count that is safe now.
        var replicas: Int
        /// Pods that are still being prepared.
        var draining = 0
    }

    /// Seconds to wait for an idle pod to become unready. It never does without a readiness probe on `/ready`.
    static let readinessTime = 45.0

    private let control: Control
    /// The pods that this drainer has drained, and since when each has been idle.
    private var drained: [String: Double?] = [:]

    init(control: @escaping Control) { self.control = control }

    /// - Parameter interval: Seconds between rounds.
    init(_ celery: Celery, interval: Double) {
        let seconds = max(60, 4 * interval)
        control = { command, nodes in
            let options = ControlClient.Options(to: nodes, timeout: WorkerGauge.patience)
            let replies = try await celery.control.broadcast(command, arguments: ["seconds": .double(seconds)], options)
            return Dictionary(replies.map { ($0.node, $0.value) }, uniquingKeysWith: { $1 })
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
            _ = try await drain(pods.all.filter { drained[$0.name] != nil }, pods)
            return Progress(replicas: replicas)
        }
        let tasks = pods.workers.mapValues { $0.reduce(0) { $0 + ($1.running ?? 0) } }
        let chosen = RemovalOrder.choose(
            pods.all.count - wanted,
            of: pods.all,
            tasks: tasks,
            draining: Set(drained.keys)
        )
        try await resume(pods.all.filter { !chosen.contains($0) }, pods)
        guard !chosen.isEmpty else { return Progress(replicas: wanted) }

        let idle = try await drain(chosen.filter(\.isRunning), pods)
        var marked: Set<String> = []
        for pod in chosen {
            let isIdle = !pod.isRunning || interrupts || idle.contains(pod.name)
            drained.updateValue(isIdle ? (drained[pod.name] ?? nil) ?? now : nil, forKey: pod.name)
            if isIdle != (pod.deletionCost == RemovalOrder.cost) {
                try await pods.client.setDeletionCost(isIdle ? RemovalOrder.cost : nil, ofPod: pod.name)
            } else if isIdle {
                // The cost was set before this round, so the ReplicaSet controller has seen it too.
                marked.insert(pod.name)
            }
        }
        let current = try await pods.client.pods(of: pods.deployment)
        let safe = current.filter { pod in
            guard marked.contains(pod.name) else { return false }
            if interrupts || !pod.isRunning { return true }
            let since = (drained[pod.name] ?? nil) ?? now
            return idle.contains(pod.name) && (!pod.isReady || now - since >= Self.readinessTime)
        }
        let count = RemovalOrder.removable(current, safe: Set(safe.map(\.name)))
        return Progress(replicas: min(replicas, max(wanted, current.count - count)), draining: chosen.count - count)
    }

    /// Returns the pods whose workers are all idle.
    private func drain(_ chosen: [KubernetesPod], _ pods: PodSet) async throws -> Set<String> {
        let nodes = Self.nodes(chosen, pods)
        guard !nodes.isEmpty else { return [] }
        let replies = try await control("drain", nodes)
        for (node, reply) in replies {
            if let error = reply["error"]?.stringValue {
                throw AutoscalerError.drainRejected(node: node, reason: error)
            }
        }
        let idle = chosen.filter { pod in
            pods.workers[pod.name]?.allSatisfy { replies[$0.node]?["idle"] == .bool(true) } ?? false
        }
        return Set(idle.map(\.name))
    }

    /// A drain by another autoscaler ends by itself, and an operator's is left alone.
    private mutating func resume(_ kept: [KubernetesPod], _ pods: PodSet) async throws {
        for pod in kept where pod.deletionCost == RemovalOrder.cost {
            try await pods.client.setDeletionCost(nil, ofPod: pod.name)
        }
        let nodes = Self.nodes(kept.filter { drained[$0.name] != nil }, pods)
        if !nodes.isEmpty { _ = try await control("undrain", nodes) }
        for pod in kept { drained.removeValue(forKey: pod.name) }
    }

    private static func nodes(_ chosen: [KubernetesPod], _ pods: PodSet) -> [String] {
        chosen.flatMap { pods.workers[$0.name] ?? [] }.map(\.node)
    }
}
