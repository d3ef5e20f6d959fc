import ChardHTTP
import ChardKubernetes
import Foundation
import Synchronization

/// A Kubernetes API in memory, with Leases and the Deployment `worker`.
final class StandInAPI: Sendable {
    struct State {
        var leases: [String: KubernetesLease] = [:]
        var version = 1
        var replicas = 0
        var pods: [KubernetesPod] = []
        var calls: [HTTPCall] = []
        /// Answers every request, if it is set.
        var failure: (status: Int, body: String)?
    }

    let state = Mutex(State())

    func client(tokenFile: String? = nil) throws -> KubernetesClient {
        var client = try KubernetesClient(
            url: "http://stand-in.invalid",
            namespace: "shop",
            tokenFile: tokenFile,
            tls: nil
        )
        client.transport = { call in
            let answer = try self.state.withLock { try Self.answer(call, &$0) }
            return (answer.status, Array(answer.body.utf8), nil)
        }
        return client
    }

    private static func answer(_ call: HTTPCall, _ state: inout State) throws -> (status: Int, body: String) {
        state.calls.append(call)
        if let failure = state.failure { return failure }
        let path = call.url.prefix { $0 != "?" }.split(separator: "/").drop { $0 != "shop" }.dropFirst().map(
            String.init
        )
        let body = try? JSONDecoder().decode(JSONValue.self, from: Data(call.body))
        switch (call.method, path[0]) {
        case ("GET", "leases"):
            guard let lease = state.leases[path[1]] else { return (404, "{}") }
            return (200, String(decoding: try JSONEncoder().encode(lease), as: UTF8.self))
        case (_, "leases"):
            var lease = try JSONDecoder().decode(KubernetesLease.self, from: Data(call.body))
            guard lease.metadata.resourceVersion == state.leases[lease.metadata.name]?.metadata.resourceVersion else {
                return (409, "{}")
            }
            state.version += 1
            lease.metadata.resourceVersion = "\(state.version)"
            state.leases[lease.metadata.name] = lease
        case ("GET", "deployments"): return path[1] == "worker" ? (200, deployment(state)) : (404, "{}")
        case (_, "deployments"):
            guard body?["metadata"]?["resourceVersion"]?.string == "\(state.version)" else { return (409, "{}") }
            if case .integer(let replicas)? = body?["spec"]?["replicas"] { state.replicas = replicas }
            state.version += 1
        case ("GET", _): return (200, #"{"items": [\#((state.pods.map(text) + strangers).joined(separator: ","))]}"#)
        default:
            guard let index = state.pods.firstIndex(where: { $0.name == path[1] }) else { return (404, "{}") }
            let cost = body?["metadata"]?["annotations"]?["controller.kubernetes.io/pod-deletion-cost"]?.string
            state.pods[index].deletionCost = cost.flatMap { Int($0) } ?? 0
        }
        return (200, "{}")
    }

    private static func deployment(_ state: State) -> String {
        """
        {"metadata": {"name": "worker", "resourceVersion": "\(state.version)", "generation": 2},
         "spec": {"replicas": \(state.replicas),
           "selector": {"matchLabels": {"app": "w"}, "matchExpressions": [{"key": "track", "operator": "NotIn", "values": ["a", "b"]}]},
           "template": {"spec": {"terminationGracePeriodSeconds": 80, "containers": [{"resources": {"limits": {"cpu": "500m"}}}]}}},
         "status": {"observedGeneration": 2, "replicas": \(state.pods.count), "updatedReplicas": \(state.pods.count)}}
        """
    }

    /// Pods that match the selector but are not replicas.
    private static let strangers = [
        #"{"metadata": {"name": "canary", "labels": {"pod-template-hash": "1"}, "ownerReferences": [{"name": "worker-canary-1"}]}}"#,
        #"""
        {"metadata": {"name": "leaving", "labels": {"pod-template-hash": "1"}, "ownerReferences": [{"name": "worker-1"}],
         "deletionTimestamp": "2026-01-01T00:00:00Z"}}
        """#,
    ]

    private static func text(_ pod: KubernetesPod) -> String {
        """
        {"metadata": {"name": "\(pod.name)", "labels": {"pod-template-hash": "1"}, "ownerReferences": [{"name": "worker-1"}],
           "annotations": {"controller.kubernetes.io/pod-deletion-cost": "\(pod.deletionCost)"}},
         "status": {"phase": "\(pod.isPending ? "Pending" : "Running")",
           "conditions": [{"type": "Ready", "status": "\(pod.isReady ? "True" : "False")"}],
           "containerStatuses": [{"state": {"\(pod.isRunning ? "running" : "waiting")": {}}}]}}
        """
    }
}
