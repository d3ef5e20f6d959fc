import ChardHTTP
import ChardIO

/// The parts of a Pod that scaling needs.
package struct KubernetesPod: Sendable, Hashable {
    static let costAnnotation = "controller.kubernetes.io/pod-deletion-cost"

    package var name: String
    package var isPending = false
    /// Whether one of its containers is running.
    package var isRunning = true
    package var isReady = true
    /// Among pods in the same state, a ReplicaSet removes those with the lowest cost first.
    package var deletionCost = 0
    /// Why the scheduler has found no node for the pod.
    package var schedulingProblem: String?
    /// When the pod was created, in the format of RFC 3339.
    package var createdAt: String?

    package init(name: String) { self.name = name }
}

/// The parts of the API's list of pods that ``KubernetesPod`` is made from.
private struct PodList: Decodable {
    struct Item: Decodable {
        var metadata: Metadata
        var status: Status?
    }

    struct Metadata: Decodable {
        struct Owner: Decodable { var name: String }
        var name: String
        var annotations: [String: String]?
        var labels: [String: String]?
        var ownerReferences: [Owner]?
        var creationTimestamp: String?
        var deletionTimestamp: String?
    }

    struct Status: Decodable {
        struct Container: Decodable { var state: JSONValue? }
        var phase: String?
        var conditions: [Condition]?
        var containerStatuses: [Container]?
    }

    struct Condition: Decodable {
        var type: String
        var status: String
        var message: String?
    }

    var items: [Item]
}

extension KubernetesPod {
    /// Returns nil for a pod that the Deployment does not count as a replica.
    fileprivate init?(_ item: PodList.Item, of deployment: String) {
        let metadata = item.metadata
        let phase = item.status?.phase ?? "Pending"
        // Selectors can overlap, for example a canary's with the main Deployment's.
        let replicaSet = "\(deployment)-\(metadata.labels?["pod-template-hash"] ?? "")"
        guard metadata.ownerReferences?.contains(where: { $0.name == replicaSet }) == true,
            metadata.deletionTimestamp == nil, phase != "Succeeded", phase != "Failed"
        else { return nil }

        let conditions = item.status?.conditions ?? []
        self.init(name: metadata.name)
        isPending = phase == "Pending"
        isRunning = item.status?.containerStatuses?.contains { $0.state?["running"] != nil } ?? false
        isReady = conditions.contains { $0.type == "Ready" && $0.status == "True" }
        deletionCost = metadata.annotations?[Self.costAnnotation].flatMap { Int($0) } ?? 0
        if let unscheduled = conditions.first(where: { $0.type == "PodScheduled" && $0.status == "False" }) {
            schedulingProblem = unscheduled.message ?? "no node has accepted them yet"
        }
        createdAt = metadata.creationTimestamp
    }
}

extension KubernetesClient {
    /// The Deployment's replicas, without pods that are terminating or have ended.
    package func pods(of deployment: KubernetesDeployment) async throws -> [KubernetesPod] {
        let list: PodList? = try await get(
            path("api/v1", "pods") + "?labelSelector=" + URLParts.encode(deployment.selector),
            attempt: "listing the pods of \(deployment.name)"
        )
        return (list?.items ?? []).compactMap { KubernetesPod($0, of: deployment.name) }
    }

    /// Sets a pod's deletion cost, or removes it if `cost` is nil.
    package func setDeletionCost(_ cost: Int?, ofPod name: String) async throws {
        let annotations = JSONValue.object([KubernetesPod.costAnnotation: cost.map { .string("\($0)") } ?? .null])
        do {
            _ = try await write(
                "PATCH",
                path("api/v1", "pods", name),
                .object(["metadata": .object(["annotations": annotations])]),
                attempt: "annotating the pod \(name)"
            )
        } catch let error as ServiceError where error.code == .notFound {
            // A pod that is gone needs no annotation.
        }
    }
}
