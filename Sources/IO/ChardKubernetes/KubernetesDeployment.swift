import ChardHTTP

/// The parts of a Deployment (`apps/v1`) that scaling needs.
package struct KubernetesDeployment: Sendable {
    /// Kubernetes's default for `terminationGracePeriodSeconds`.
    private static let defaultGracePeriod = 30

    package var name: String
    package var replicas: Int
    /// Whether a rollout is in progress or stuck.
    package var isUpdating: Bool
    /// How long a pod may take to shut down, in seconds.
    package var gracePeriod: Double
    /// The CPU limit of the first container in cores, or nil if it has none.
    package var cpuLimit: Double?
    /// The `resourceVersion`, with which a write detects a concurrent change.
    var version: String
    /// The selector of the Deployment's pods, in the syntax of `labelSelector`.
    var selector: String

    init?(_ object: JSONValue) {
        guard let metadata = object["metadata"], let name = metadata["name"]?.string, let spec = object["spec"],
            let version = metadata["resourceVersion"]?.string
        else { return nil }

        self.name = name
        self.version = version
        replicas = Self.integer(spec["replicas"]) ?? 1
        isUpdating = Self.isUpdating(metadata: metadata, status: object["status"])
        selector = Self.selector(spec["selector"])

        let pod = spec["template"]?["spec"]
        gracePeriod = Double(Self.integer(pod?["terminationGracePeriodSeconds"]) ?? Self.defaultGracePeriod)
        let limits = Self.items(pod?["containers"]).first?["resources"]?["limits"]
        cpuLimit = limits?["cpu"]?.string.flatMap(Self.cores)
    }

    private static func isUpdating(metadata: JSONValue, status: JSONValue?) -> Bool {
        let generation = integer(metadata["generation"]) ?? 0
        let observedGeneration = integer(status?["observedGeneration"]) ?? 0
        let replicas = integer(status?["replicas"]) ?? 0
        let updatedReplicas = integer(status?["updatedReplicas"]) ?? 0
        return observedGeneration < generation || updatedReplicas < replicas
    }

    /// Parses a CPU quantity, such as `2` or `500m`.
    private static func cores(_ quantity: String) -> Double? {
        guard quantity.hasSuffix("m") else { return Double(quantity) }
        return Double(quantity.dropLast()).map { $0 / 1000 }
    }

    private static func integer(_ value: JSONValue?) -> Int? {
        if case .integer(let number)? = value { number } else { nil }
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
    /// Reads a Deployment. Returns nil if it does not exist.
    package func deployment(named name: String) async throws -> KubernetesDeployment? {
        let object: JSONValue? = try await get(
            path("apis/apps/v1", "deployments", name),
            attempt: "reading the Deployment \(name)"
        )
        return object.flatMap(KubernetesDeployment.init)
    }

    /// Sets the number of replicas. Returns false if the Deployment has changed since it was read.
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
