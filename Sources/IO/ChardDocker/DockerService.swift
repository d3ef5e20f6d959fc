import ChardHTTP

/// A Swarm service, as the engine describes it.
package struct DockerService: Sendable, Hashable {
    package var id: String
    package var name: String
    /// Grows with every change; an update must name that of what it was made from.
    package var version: Int
    /// How many replicas there shall be; nil for a service that runs otherwise (global, a job).
    package var replicas: Int?
    /// `updating`, `paused`, `completed`, `rollback_started`, …; nil: it was never updated.
    package var updateState: String?
    /// When anything about it was last changed, as RFC 3339 text.
    package var updatedAt: String?
    /// Processors that one replica may use at most.
    package var cpuLimit: Double?
    /// Seconds from the signal to end until a replica is killed.
    package var stopGracePeriod: Double
    private let spec: JSONValue

    /// nil for what is no description of a service.
    package init?(_ value: JSONValue) {
        guard let id = value["ID"]?.string, let spec = value["Spec"], let name = spec["Name"]?.string,
            let version = value["Version"]?["Index"]?.integer
        else { return nil }
        self.id = id
        self.name = name
        self.version = version
        self.spec = spec
        replicas = spec["Mode"]?["Replicated"].map { $0["Replicas"]?.integer ?? 1 }
        updatedAt = value["UpdatedAt"]?.string
        updateState = value["UpdateStatus"]?["State"]?.string
        let template = spec["TaskTemplate"]
        let limit = template?["Resources"]?["Limits"]?["NanoCPUs"]?.integer ?? 0
        cpuLimit = limit > 0 ? Double(limit) / 1e9 : nil
        let grace = template?["ContainerSpec"]?["StopGracePeriod"]?.integer
        // Docker's own default.
        stopGracePeriod = grace.map { Double($0) / 1e9 } ?? 10
    }

    /// All settings as they came, but for the number of replicas.
    func spec(replicas: Int) -> JSONValue {
        guard case .object(var spec) = spec else { return spec }
        spec["Mode"] = .object(["Replicated": .object(["Replicas": .integer(replicas)])])
        return .object(spec)
    }

    /// Whether the swarm is replacing its replicas, or was stopped while doing so.
    package var isUpdating: Bool {
        ["updating", "paused", "rollback_started", "rollback_paused"].contains(updateState ?? "")
    }
}

/// One replica of a service, as the swarm sees it.
package struct DockerTask: Sendable, Hashable {
    package var serviceID: String
    /// `pending`, `assigned`, `preparing`, `starting`, `running`, …
    package var state: String
    /// Why it does not run, where the swarm says so, e.g. `no suitable node (insufficient resources on 1 node)`.
    package var problem: String?

    package init?(_ value: JSONValue) {
        guard let id = value["ServiceID"]?.string, let state = value["Status"]?["State"]?.string else { return nil }
        serviceID = id
        self.state = state
        problem = value["Status"]?["Err"]?.string
    }

    package var isRunning: Bool { state == "running" }
    /// No node has taken it: for lack of resources, by a constraint, by `max_replicas_per_node`, or just not yet.
    package var hasNoPlace: Bool { ["new", "allocated", "pending"].contains(state) }
}

extension JSONValue {
    fileprivate var integer: Int? {
        switch self {
        case .integer(let value): value
        case .number(let value): Int(exactly: value)
        default: nil
        }
    }
}
