import CeleryWorker
import ChardAMQP
import ChardAlerts
import ChardHTTP
import ChardMonitorModel
import Synchronization

extension Dependency {
    /// RabbitMQ: whether it responds, and whether the user still has its permissions.
    static func broker(_ monitor: Monitor) -> Dependency {
        let configuration = monitor.celery.configuration
        let url = configuration.broker.urls.first
        let server = Server(
            address: url.map { "\($0)" } ?? "",
            subject: "The broker",
            advice: "Check that RabbitMQ is running and that broker.url is correct."
        )
        let permissions = BrokerPermissions(configuration)
        var dependency = Dependency(.broker, "Broker", server: server) {
            do throws(AMQPError) {
                try await permissions.check(monitor.broker.calls)
            } catch {
                guard error.code == .accessRefused || error.code == .channelClosed(403) else { throw error }
                return .failing(
                    "access denied",
                    "The broker denies access to the user \(url?.user ?? "").",
                    advice: "Check the password, and grant the permissions in docs/permissions.md. "
                        + DependencyCondition.reason(error)
                )
            }
            return condition(monitor.broker.picture, hasManagement: monitor.broker.hasManagement)
        }
        dependency.link = Section.broker.path
        dependency.explains.formUnion([
            BrokerSilentRule.name, NoConsumerRule.name, WorkerLostRule.name, Finding.noWorkers,
        ])
        return dependency
    }

    /// `FindingRules` reports these problems in detail.
    private static func condition(_ picture: BrokerPicture, hasManagement: Bool) -> DependencyCondition {
        if !picture.alarms.isEmpty { return .failing("blocks publishers") }
        if picture.queues.contains(where: { !$0.missing.isEmpty && !$0.hasMajority }) { return .degraded("no quorum") }
        if picture.nodes.contains(where: { !$0.running }) { return .degraded("node down") }
        if picture.nodes.contains(where: { $0.partitions?.isEmpty == false }) { return .degraded("partitioned") }
        return hasManagement && picture.problem != nil ? .degraded("no metrics") : .ok()
    }
}

/// Tests permissions by removing bindings that do not exist. That changes nothing, and the broker does not log it.
private final class BrokerPermissions: Sendable {
    private struct Binding: Sendable {
        var queue: String
        var exchange: String
    }

    private let events: Binding
    private let configured: [Binding]
    /// The monitor may have a user of its own, so only the loss of a permission on a task queue is a problem.
    private let granted = Mutex<[Binding]?>(nil)

    init(_ configuration: WorkerConfiguration) {
        events = Binding(queue: "celeryev.check", exchange: configuration.exchanges.events)
        configured = configuration.catalogue.queues.filter { !$0.exchange.isEmpty }.prefix(5).map {
            Binding(queue: $0.name, exchange: $0.exchange)
        }
    }

    func check(_ calls: AMQPPublisher) async throws(AMQPError) {
        let known = granted.withLock { $0 }
        for binding in [events] + (known ?? []) { try await Self.test(binding, calls) }
        guard known == nil else { return }
        var found: [Binding] = []
        for binding in configured where (try? await Self.test(binding, calls)) != nil { found.append(binding) }
        granted.withLock { [found] in $0 = found }
    }

    private static func test(_ binding: Binding, _ calls: AMQPPublisher) async throws(AMQPError) {
        do throws(AMQPError) {
            try await calls.perform(timeout: DependencyWatch.callTimeout) { (connection, channel) throws(AMQPError) in
                try connection.unbindQueue(
                    binding.queue,
                    exchange: binding.exchange,
                    routingKey: "chard monitor check",
                    channel: channel
                )
            }
        } catch {
            guard case .channelClosed(let code) = error.code, code != 403 else { throw error }
        }
    }
}
