import CeleryWorker

/// A broker and a result backend that the gateway sends work to.
struct GatewayEnvironment: Sendable {
    /// Empty for the gateway's own environment if it has no name.
    let name: String
    let celery: Celery
}

/// The environments behind the gateway, and the choice between them.
final class Environments: GatewayPart {
    /// All environments, with the gateway's own first.
    let all: [GatewayEnvironment]
    /// Whether any route can move a task to another environment.
    let hasFailover: Bool
    private let routing: RoutingSettings

    /// The gateway's own environment. Its Redis holds the gateway's records.
    var home: GatewayEnvironment { all[0] }

    init(_ context: GatewayContext) throws {
        routing = context.settings.routing
        hasFailover = routing.routes.contains(where: \.failsOver)
        let own = context.celery.configuration
        let others = try routing.configurations(from: own).map { configuration in
            GatewayEnvironment(
                name: configuration.environment.name ?? "",
                celery: Celery(configuration: configuration, logger: context.logger)
            )
        }
        all = [GatewayEnvironment(name: own.environment.name ?? "", celery: context.celery)] + others
    }

    subscript(name: String) -> GatewayEnvironment? { all.first { $0.name == name } }

    /// The environment that holds a client's sessions and durable processes.
    func base(client: String) -> GatewayEnvironment {
        let work = RoutingSettings.Work(client: client, hasState: true)
        let chosen = routing.choose(work, roll: 0, isAvailable: { _ in true })
        return chosen.flatMap { self[$0] } ?? home
    }

    /// Chooses the environment of an authorized task. A repeated request keeps the environment that was recorded
    /// instead.
    ///
    /// - Throws: `Problem` if the client asks for an environment that no route gives it.
    func route(_ submission: TaskSubmission, of request: GatewayRequest) throws -> GatewayEnvironment {
        if routing.routes.isEmpty, submission.environment == nil { return home }
        let work = RoutingSettings.Work(submission.call, client: request.client.name)
        if let requested = submission.environment { return try environment(requested: requested, for: work) }

        let chosen = routing.choose(work, roll: .random(in: 0..<100)) { request.gateway.tasks.isAvailable($0) }
        return chosen.flatMap { self[$0] } ?? home
    }

    /// The environment that a client has asked for, if a route gives it that environment for this work.
    private func environment(requested: String, for work: RoutingSettings.Work) throws(Problem) -> GatewayEnvironment {
        let name = requested == RoutingSettings.ownName ? home.name : requested
        // An unknown name gets the same response, so that a client cannot list the environments.
        guard let environment = self[name], routing.allows(name, for: work, own: home.name) else {
            throw Problem(
                .forbidden,
                "no route sends this task of \(work.client) to the requested environment; omit `environment`, or ask "
                    + "the operator to add a route"
            )
        }
        return environment
    }

    /// Where a task goes instead of an environment whose broker has failed. Nil if it may not, or cannot, go elsewhere.
    func fallback(for submission: TaskSubmission, of request: GatewayRequest, from failed: String) -> String? {
        let work = RoutingSettings.Work(submission.call, client: request.client.name)
        guard submission.environment == nil, !work.hasState else { return nil }

        let mayFailOver = routing.routes.contains { $0.failsOver && $0.environment == failed && $0.matches(work) }
        guard mayFailOver, let next = try? route(submission, of: request).name else { return nil }
        return next != failed && request.gateway.tasks.isAvailable(next) ? next : nil
    }

    func close() {
        for environment in all.dropFirst() { environment.celery.close() }
    }
}

extension RoutingSettings {
    /// The complete settings of the other environments.
    func configurations(from own: WorkerConfiguration) throws -> [WorkerConfiguration] {
        try targets.compactMap { target in
            let source = "gateway.environments.\(target.name)"
            guard target.name != own.environment.name else {
                if target.overrides.isEmpty { return nil }
                throw GatewayError("\(source) is the gateway's own environment, so it cannot have other servers")
            }
            let configuration = try own.inEnvironment(target.name, overriding: target.overrides, source: source)
            guard configuration.store.url != nil else {
                throw GatewayError("\(source) has no Redis for its results; set result_backend to a redis:// URL")
            }
            return configuration
        }
    }
}

extension WorkerConfiguration {
    /// The settings of the other environments behind the gateway.
    package func gatewayEnvironments() throws -> [WorkerConfiguration] {
        try section(GatewaySettings.self).routing.configurations(from: self)
    }
}

extension RoutingSettings.Work {
    init(_ call: TaskCall, client: String) {
        func hasValue(for key: String) -> Bool {
            guard let value = call.options.headers[key] ?? call.kwargs[key] else { return false }
            return value != .null
        }

        let hasStateOption = call.options.agentID != nil || call.options.sessionID != nil
        let hasState = hasStateOption || hasValue(for: "session_id") || hasValue(for: "agent_id")
        self.init(client: client, task: call.name, priority: Int(call.options.priority), hasState: hasState)
    }
}
