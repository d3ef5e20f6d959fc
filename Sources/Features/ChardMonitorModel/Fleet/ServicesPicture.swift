import CeleryWorker
import ChardConsul

/// What Consul says of the cluster at a moment, and who leads.
package struct ServicesPicture: Sendable {
    /// Seconds since 1970; 0: Consul never answered, or there is none.
    package var time = 0.0
    /// Why the newest is missing, in words for a person.
    package var problem: String?
    package var services: [Service] = []
    /// Consul's own servers.
    package var servers: [Server] = []
    /// Whether its servers have elected one.
    package var hasLeader = true
    package var leaders: [LeaderRecord] = []
    /// Why some locks are not told.
    package var leadersProblem: String?

    package init(time: Double = 0.0) { self.time = time }

    package struct Service: Sendable, Hashable {
        package var name: String
        package var instances: [Instance]

        package init(name: String, instances: [Instance]) { (self.name, self.instances) = (name, instances) }

        package var healthy: Int { instances.count { $0.health < .critical } }
    }

    /// One process, or one server, as Consul knows it.
    package struct Instance: Sendable, Hashable {
        package var consul: ConsulInstance
        /// When each check came to say what it says, by its id; seconds since 1970.
        package var since: [String: CheckMemory.Moment] = [:]

        package init(consul: ConsulInstance, since: [String: CheckMemory.Moment] = [:]) {
            (self.consul, self.since) = (consul, since)
        }

        /// That of its worst check; without any it counts as healthy, as it does for Consul.
        package var health: Health { consul.checks.map { Health($0) }.max() ?? .passing }

        /// The check that makes it what it is.
        package var decisive: ConsulInstance.Check? { consul.checks.last { Health($0) == health } }

        /// The worker of Chard's that registered itself.
        package var worker: String? { consul.meta["kind"] == "worker" ? consul.meta["name"] : nil }
    }

    package struct Server: Sendable, Hashable {
        /// `10.0.0.1:8300`.
        package var address: String
        /// nil: nobody registered it, as while it never answered.
        package var instance: Instance?
        package var isLeader: Bool

        package init(address: String, instance: Instance? = nil, isLeader: Bool) {
            (self.address, self.instance, self.isLeader) = (address, instance, isLeader)
        }

        package var isHealthy: Bool { instance.map { $0.health < .critical } ?? false }
    }

    package enum Health: Int, Sendable, Comparable {
        case passing, warning, critical, maintenance

        /// Those of maintenance have names of their own (https://developer.hashicorp.com/consul/commands/maint).
        package init(_ check: ConsulInstance.Check) {
            if check.id.hasPrefix("_node_maintenance") || check.id.hasPrefix("_service_maintenance") {
                self = .maintenance
            } else {
                self = check.status == "passing" ? .passing : check.status == "warning" ? .warning : .critical
            }
        }

        package static func < (one: Health, other: Health) -> Bool { one.rawValue < other.rawValue }
    }

    /// Processes of Chard's that registered themselves, by their names.
    package var workers: [String: Instance] {
        var found: [String: Instance] = [:]
        for instance in services.lazy.flatMap(\.instances) {
            if let worker = instance.worker { found[worker] = instance }
        }
        return found
    }
}

/// Remembers since when each check says what it says: Consul does not tell.
package struct CheckMemory: Sendable {
    package struct Moment: Sendable, Hashable {
        /// Seconds since 1970.
        package var time: Double
        /// It was so already when it was first looked at.
        package var isAtLeast: Bool
    }

    private var seen: [String: (status: String, moment: Moment)] = [:]
    private var isFirst = true

    package init() {}

    /// Those that are not there any more are forgotten.
    package mutating func update(_ instances: [ConsulInstance], now: Double) -> [ServicesPicture.Instance] {
        var new: [String: (status: String, moment: Moment)] = [:]
        let complete = instances.map { instance in
            var since: [String: Moment] = [:]
            for check in instance.checks {
                let key = "\(instance.node)/\(check.id)"
                let known = seen[key].flatMap { $0.status == check.status ? $0.moment : nil }
                let moment = known ?? Moment(time: now, isAtLeast: isFirst)
                new[key] = (check.status, moment)
                since[check.id] = moment
            }
            return ServicesPicture.Instance(consul: instance, since: since)
        }
        (seen, isFirst) = (new, false)
        return complete
    }
}
