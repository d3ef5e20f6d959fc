import ChardHTTP

/// The limits that a queue has from its arguments or its policy.
extension RabbitMQManagement.Queue {
    /// Whether the queue has a TTL, a maximum length or a single active consumer.
    package var isRestricted: Bool {
        arguments["x-single-active-consumer"] == .bool(true)
            || ["message-ttl", "max-length", "max-length-bytes"].contains { limit($0) != nil }
    }

    /// The queue's consumer timeout in milliseconds, or nil if the broker's default applies.
    package var consumerTimeout: Int? { limit("consumer-timeout") }

    /// The consumer timeout in milliseconds that the queue's policy sets.
    package var policyTimeout: Int? { effectivePolicy["consumer-timeout"].flatMap(Self.number) }

    /// The lower of the argument's and the policy's value, which is the one that RabbitMQ applies.
    private func limit(_ name: String) -> Int? {
        let values = [arguments["x-" + name], effectivePolicy[name]]
        return values.compactMap { $0.flatMap(Self.number) }.min()
    }

    private static func number(_ value: JSONValue) -> Int? {
        if case .integer(let number) = value { number } else { nil }
    }
}
