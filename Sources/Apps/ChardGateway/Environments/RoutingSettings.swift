import CeleryWorker

/// The settings `gateway.environments` and `gateway.routes`, which decide where the gateway sends work.
struct RoutingSettings: Sendable {
    /// Another environment behind the gateway.
    struct Target: Sendable, Hashable {
        var name: String
        /// The settings that differ from the gateway's own, by their paths.
        var overrides: [String: String] = [:]
    }

    /// In a route or a request, this names the gateway's own environment.
    static let ownName = "default"
    static let keys = [Keys.environments, Keys.routes]

    private enum Keys {
        static let environments = ConfigKey(
            "environments",
            "Other environments that the gateway sends work to, by name. They share all settings that are not listed.",
            isScalar: false
        )
        static let routes = ConfigKey(
            "routes",
            "Policies that choose an environment, by name. Work that matches none stays in the gateway's own.",
            isScalar: false
        )
        /// The keys of an environment, each with the path of the setting that it overrides.
        static let servers: [(key: ConfigKey, path: String)] = [
            (ConfigKey("broker", "The environment's broker URL. Default: `broker.url`."), "broker.url"),
            (ConfigKey("result_backend", "Its Redis URL. Default: `result_backend.url`."), "result_backend.url"),
            (ConfigKey("state", "Its Redis URL for sessions. Default: `state.url`."), "state.url"),
            (ConfigKey("processes", "Its PostgreSQL URL. Default: `processes.url`."), "processes.url"),
        ]
    }

    var targets: [Target] = []
    /// The highest priority comes first. Routes with the same priority keep the order of the file.
    var routes: [EnvironmentRoute] = []

    init() {}

    /// - Parameter clients: The names in `gateway.clients`.
    init(reading gateway: SettingsReader, clients: [String]) {
        let own = gateway.context.deployment.name
        let list = gateway.section(Keys.environments, known: nil)
        targets = list.names.map { Self.target($0, in: list) }

        // Workers of every environment may read this file, so its validity must not depend on `own`.
        let environments = targets.map(\.name) + [Self.ownName]
        let section = gateway.section(Keys.routes, known: nil)
        routes = section.names.compactMap { name in
            let reader = section.section(named: name, known: EnvironmentRoute.keys)
            return EnvironmentRoute(reading: reader, clients: clients, environments: environments, own: own ?? "")
        }
        routes.sort { $0.priority > $1.priority }
    }

    private static func target(_ name: String, in list: SettingsReader) -> Target {
        let key = ConfigKey(name, "An environment.", isScalar: false)
        if let objection = DeploymentEnvironment.objection(to: name) { list.problem(objection, key) }
        let reader = list.section(key, known: Keys.servers.map(\.key))
        var target = Target(name: name)
        for (key, path) in Keys.servers { target.overrides[path] = reader.text(key)?.text }
        return target
    }
}

extension RoutingSettings {
    /// The properties of a task, a session or a durable process that routes can match.
    struct Work: Sendable {
        var client: String
        /// The task's name, or nil for a session or a durable process.
        var task: String?
        var priority = 0
        /// Whether the work uses stored state. That state must be found again, so its environment may depend on neither
        /// chance nor an outage.
        var hasState = false
    }

    /// The environment for the work, or nil for the gateway's own.
    ///
    /// - Parameters:
    ///   - work: What is routed.
    ///   - roll: A number in `0..<100`. The weights of the matching routes share that range, in their order.
    ///   - isAvailable: Whether an environment accepts tasks now.
    func choose(_ work: Work, roll: Double, isAvailable: (String) -> Bool) -> String? {
        var totalWeight = 0.0
        for route in routes where route.matches(work) {
            if route.failsOver, !work.hasState, !isAvailable(route.environment) { continue }
            totalWeight += route.weight
            if roll < totalWeight { return route.environment }
        }
        return nil
    }

    /// Whether `choose` can return this environment for the work. A client may ask for no other.
    func allows(_ environment: String, for work: Work, own: String) -> Bool {
        var totalWeight = 0.0
        for route in routes where route.matches(work) {
            if route.environment == environment { return true }
            if !route.failsOver || work.hasState { totalWeight += route.weight }
            if totalWeight >= 100 { return false }
        }
        return environment == own
    }
}
