import ChardHTTP

/// The limits that a queue has from its arguments or its policy.
extension RabbitMQManagement.Queue {
    /// Whether it has a TTL, a maximum length or a single active consumer.
    package var isRestricted: Bool {
        arguments["x-single-active-consumer"] == .bool(true)
            || ["message-ttl", "max-length", "max-length-bytes"].contains { limit($0) != nil }
    }

    /// In milliseconds. Nil if the broker's default applies.
    package var consumerTimeout: Int? { limit("consumer-timeout") }

    /// The same from its policy alone.
    package var policyTimeout: Int? { effectivePolicy["consumer-timeout"].flatMap(Self.number) }

    /// RabbitMQ applies the lower of the two.
    private func limit(_ name: String) -> Int? {
        [arguments["x-" + name], effectivePolicy[name]].compactMap { $0.flatMap(Self.number) }.min()
    }

    private static func number(_ value: JSONValue) -> Int? {
        if case .integer(let number) = value { number } else { nil }
    }
}
