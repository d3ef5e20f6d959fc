import ChardHTTP

/// The parts of a Deployment (`apps/v1`) that scaling needs.
package struct KubernetesDeployment: Sendable {
    package var name: String
    package var replicas: Int
    /// Whether a rollout is in progress or stuck.
    package var isUpdating: Bool
    /// Seconds.
    package var gracePeriod: Double
    /// Cores of the first container; nil if it has no limit.
    package var cpuLimit: Double?
    var version: String
    /// In the syntax of `labelSelector`.
    var selector: String

    init?(_ object: JSONValue) {
        guard let metadata = object["metadata"], let name = metadata["name"]?.string, let spec = object["spec"],
            let version = metadata["resourceVersion"]?.string
        else { return nil }
        func number(_ value: JSONValue?) -> Int? { if case .integer(let number)? = value { number } else { nil } }
        (self.name, self.version) = (name, version)
        replicas = number(spec["replicas"]) ?? 1
        let (status, pod) = (object["status"], spec["template"]?["spec"])
        isUpdating =
            number(status?["observedGeneration"]) ?? 0 < number(metadata["generation"]) ?? 0
            || number(status?["updatedReplicas"]) ?? 0 < number(status?["replicas"]) ?? 0
        gracePeriod = Double(number(pod?["terminationGracePeriodSeconds"]) ?? 30)
        if let limit = Self.items(pod?["containers"]).first?["resources"]?["limits"]?["cpu"]?.string {
            cpuLimit = limit.hasSuffix("m") ? Double(limit.dropLast()).map { $0 / 1000 } : Double(limit)
        }
        selector = Self.selector(spec["selector"])
    }

    private static func items(_ value: JSONValue?) -> [JSONValue] {
        if case .array(let items)? = value { items } else { [] }
    }

    private static func selector(_ value: JSONValue?) -> String {
        var terms: [String] = []
        if case .object(let labels)? = value?["matchLabels"] {
            terms = labels.map { "\($0)=\($1.string ?? "")" }.sorted()
        }
        for expression in items(value?["matchExpressions"]) {
            let key = expression["key"]?.string ?? ""
            let values = items(expression["values"]).compactMap(\.string).joined(separator: ",")
            switch expression["operator"]?.string {
            case "In": terms.append("\(key) in (\(values))")
            case "NotIn": terms.append("\(key) notin (\(values))")
            case "DoesNotExist": terms.append("!\(key)")
            default: terms.append(key)
            }
        }
        return terms.joined(separator: ",")
    }
}

extension KubernetesClient {
    package func deployment(named name: String) async throws -> KubernetesDeployment? {
        let object: JSONValue? = try await get(
            path("apis/apps/v1", "deployments", name),
            attempt: "reading the Deployment \(name)"
        )
        return object.flatMap(KubernetesDeployment.init)
    }

    /// False if the Deployment has changed since it was read.
    package func scale(_ deployment: KubernetesDeployment, to replicas: Int) async throws -> Bool {
        try await write(
            "PATCH",
            path("apis/apps/v1", "deployments", deployment.name) + "/scale",
            .object([
                "metadata": .object(["resourceVersion": .string(deployment.version)]),
                "spec": .object(["replicas": .integer(replicas)]),
            ]),
            attempt: "setting \(deployment.name) to \(replicas) replicas"
        )
    }
}
