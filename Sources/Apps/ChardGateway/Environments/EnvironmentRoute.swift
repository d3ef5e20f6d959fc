import CeleryWorker

/// One policy of `gateway.routes`. It applies to the work that meets all of its conditions.
struct EnvironmentRoute: Sendable {
    private enum Keys {
        static let environment = ConfigKey(
            "environment",
            "Where the work goes: a name in `gateway.environments`, or `default` for the gateway's own. Required."
        )
        static let clients = ConfigKey("clients", "The clients that the route applies to. Default: all.")
        static let tasks = ConfigKey("tasks", "The task names or patterns that the route applies to. Default: all.")
        static let minTaskPriority = ConfigKey(
            "min_task_priority",
            "The route applies only to tasks that are sent with at least this priority, 1 to 255. It compares "
                + "the number, also on a Redis broker, where 0 runs first. Default: none."
        )
        static let weight = ConfigKey(
            "weight",
            "The percentage of the matching tasks that take the route, 0 to 100. The weights of matching routes add "
                + "up, and the remaining tasks go on to the next route. Default: 100."
        )
        static let priority = ConfigKey(
            "priority",
            "Routes with a higher priority are tried first, -1000 to 1000. Default: 0, in the order of the file."
        )
        static let failover = ConfigKey(
            "failover",
            "Whether to skip the route while its broker is unavailable, instead of responding with 503. It also moves "
                + "a task whose broker fails during the send, if that environment's Redis is available. Default: false."
        )
    }

    static let keys = [
        Keys.environment, Keys.clients, Keys.tasks, Keys.minTaskPriority, Keys.weight, Keys.priority, Keys.failover,
    ]

    /// The name of the destination, as in `GatewayEnvironment.name`.
    let environment: String
    /// The percentage of the matching tasks that take the route.
    let weight: Double
    let priority: Int
    /// Whether the route is skipped while its broker is unavailable.
    let failsOver: Bool
    /// The clients that the route applies to, or nil for all.
    private let clients: Set<String>?
    /// The tasks that the route applies to, or nil for all.
    private let tasks: [GlobPattern]?
    private let minTaskPriority: Int?

    /// Returns nil, and records a problem, if the route has no valid environment.
    ///
    /// - Parameters:
    ///   - validClients: The names in `gateway.clients`.
    ///   - own: The name of the gateway's own environment.
    init?(reading reader: SettingsReader, clients validClients: [String], environments: [String], own: String) {
        let listedClients = reader.values(Keys.clients)
        for client in listedClients ?? [] where !validClients.contains(client.text) {
            let hint = Suggestion.text(for: client.text, among: validClients)
            reader.problem("\(client.quoted) is not in gateway.clients; \(hint)", Keys.clients, at: client)
        }
        clients = listedClients.map { values in Set(values.map(\.text)) }
        let patterns = reader.routes(Keys.tasks)
        tasks = reader.has(Keys.tasks) ? patterns : nil

        let emptyList = "is empty, so the route matches nothing; remove the key to match all"
        if let clients, clients.isEmpty { reader.problem(emptyList, Keys.clients) }
        if let tasks, tasks.isEmpty { reader.problem(emptyList, Keys.tasks) }

        minTaskPriority = reader.integer(Keys.minTaskPriority, in: 1...255)
        weight = reader.number(Keys.weight, in: 0...100) ?? 100
        priority = reader.integer(Keys.priority, in: -1000...1000) ?? 0
        failsOver = reader.flag(Keys.failover) ?? false

        guard let value = reader.text(Keys.environment) else {
            reader.problem("is missing; set it to one of \(environments.joined(separator: ", "))", Keys.environment)
            return nil
        }
        guard environments.contains(value.text) else {
            let hint = Suggestion.text(for: value.text, among: environments)
            reader.problem("\(value.quoted) is not in gateway.environments; \(hint)", Keys.environment, at: value)
            return nil
        }
        environment = value.text == RoutingSettings.ownName ? own : value.text
    }

    func matches(_ work: RoutingSettings.Work) -> Bool {
        if let clients, !clients.contains(work.client) { return false }
        // Work with state must always reach the same environment, so it cannot take a route by chance.
        if work.hasState, weight != 100 { return false }

        guard let task = work.task else { return tasks == nil && minTaskPriority == nil }
        if let minTaskPriority, work.priority < minTaskPriority { return false }
        return tasks?.contains { $0.matches(task) } ?? true
    }
}
