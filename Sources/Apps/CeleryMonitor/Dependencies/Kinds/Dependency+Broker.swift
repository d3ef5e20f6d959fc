import CeleryWorker
import ChardAlerts
import ChardHTTP
import ChardMonitorModel
import ChardRabbitMQManagement
import Synchronization

extension Dependency {
    /// The broker: whether it responds, and whether the user still has its permissions.
    static func broker(_ monitor: Monitor) -> Dependency {
        let configuration = monitor.celery.configuration
        let url = configuration.broker.urls.first
        let isRedis = configuration.broker.isRedis
        let server = Server(
            address: url.map { "\($0)" } ?? "",
            subject: "The broker",
            advice: "Check that \(isRedis ? "Redis" : "RabbitMQ") is running and that broker.url is correct."
        )
        let permissions = BrokerPermissions(configuration)

        var dependency = Dependency(.broker, "Broker", server: server) {
            do throws(BrokerError) {
                if isRedis {
                    try await ping(monitor.broker.calls)
                } else {
                    try await permissions.check(monitor.broker.calls)
                }
            } catch {
                guard error.kind == .loginRefused || error.kind == .denied else { throw error }
                // Redis calls the user of a URL without one `default`.
                let user = isRedis && url?.user == "" ? "default" : url?.user
                return accessDenied(to: user ?? "", error: error)
            }
            return condition(monitor.broker.picture, expectsMetrics: monitor.broker.expectsMetrics)
        }
        dependency.link = Section.broker.path
        let symptoms = [BrokerSilentRule.name, NoConsumerRule.name, WorkerLostRule.name, Finding.noWorkers]
        dependency.explains.formUnion(symptoms)
        return dependency
    }

    private static func ping(_ client: any BrokerClient) async throws(BrokerError) {
        try await client.perform(timeout: DependencyWatch.callTimeout) { (queues) throws(BrokerError) in
            try queues.ping()
        }
    }

    private static func accessDenied(to user: String, error: BrokerError) -> DependencyCondition {
        let advice = "Check the password, and grant the permissions in docs/security/permissions.md. "
        return .failing(
            "access denied",
            "The broker denies access to the user \(user).",
            advice: advice + DependencyCondition.reason(error)
        )
    }

    /// Summarizes the broker's problems. `FindingRules` reports them in detail.
    private static func condition(_ snapshot: BrokerPicture, expectsMetrics: Bool) -> DependencyCondition {
        if !snapshot.alarms.isEmpty { return .failing("blocks publishers") }
        if snapshot.queues.contains(where: { !$0.missing.isEmpty && !$0.hasMajority }) { return .degraded("no quorum") }
        if snapshot.nodes.contains(where: { !$0.running }) { return .degraded("node down") }
        if snapshot.nodes.contains(where: { !($0.partitions ?? []).isEmpty }) { return .degraded("partitioned") }
        return expectsMetrics && snapshot.problem != nil ? .degraded("no metrics") : .ok()
    }
}

/// Tests the permissions that the monitor needs.
private final class BrokerPermissions: Sendable {
    private struct Binding: Sendable {
        var queue: String
        var exchange: String
    }

    /// Each binding costs a request at every check, so only the first task queues are tested.
    private static let maxTaskQueues = 5

    private let events: Binding
    private let configured: [Binding]
    /// The bindings of `configured` that the first check found to be allowed. The monitor may have a user of its own,
    /// so only the loss of a permission on a task queue is a problem.
    private let granted = Mutex<[Binding]?>(nil)

    init(_ configuration: WorkerConfiguration) {
        events = Binding(queue: "celeryev.check", exchange: configuration.exchanges.events)
        let bound = configuration.catalogue.queues.filter { !$0.exchange.isEmpty }
        configured = bound.prefix(Self.maxTaskQueues).map { Binding(queue: $0.name, exchange: $0.exchange) }
    }

    func check(_ calls: any BrokerClient) async throws(BrokerError) {
        let previouslyGranted = granted.withLock { $0 }
        for binding in [events] + (previouslyGranted ?? []) { try await Self.test(binding, using: calls) }
        guard previouslyGranted == nil else { return }

        var allowed: [Binding] = []
        for binding in configured where (try? await Self.test(binding, using: calls)) != nil { allowed.append(binding) }
        granted.withLock { [allowed] in $0 = allowed }
    }

    private static func test(_ binding: Binding, using calls: any BrokerClient) async throws(BrokerError) {
        try await calls.perform(timeout: DependencyWatch.callTimeout) { (queues) throws(BrokerError) in
            try queues.checkPermission(toBind: binding.queue, to: binding.exchange)
        }
    }
}
