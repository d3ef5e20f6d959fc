import CeleryProtocol

/// The exchanges for an application's remote control and events. Applications on one virtual host can use different
/// ones.
package struct ControlExchanges: Sendable, Hashable {
    /// The fanout exchange that all workers consume from; not durable.
    package let requests: String
    /// The direct exchange for replies; not durable.
    package let replies: String
    /// The topic exchange for events.
    package let events: String

    init(_ settings: BrokerSettings) {
        requests = "\(settings.controlExchange).pidbox"
        replies = "reply.\(requests)"
        events = settings.eventExchange
    }

    /// The name of the queue in which one worker receives control commands.
    package func mailbox(of nodename: String) -> String { "\(nodename).\(requests)" }

    /// The queue in which one client receives its replies.
    package func replyQueue(of oid: String) -> String { "\(oid).\(replies)" }
}

extension WorkerConfiguration {
    package var exchanges: ControlExchanges { ControlExchanges(broker) }
}

extension Hostname {
    /// Returns the node name, or throws if it makes the name of the worker's control queue exceed AMQP's 255 bytes.
    package static func checked(
        _ nodename: String,
        _ exchanges: ControlExchanges
    ) throws(ConfigurationError) -> String {
        let maxLength = 255 - exchanges.mailbox(of: "").utf8.count
        guard nodename.utf8.count > maxLength else { return nodename }
        let message =
            "the node name must be at most \(maxLength) bytes long, not \(nodename.utf8.count); choose a shorter one with -n"
        throw ConfigurationError(problems: [ConfigurationProblem(source: "worker.hostname", key: "", message: message)])
    }
}
