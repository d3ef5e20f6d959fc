import ChardAMQP
import Foundation

extension AMQPBrokerAdmin {
    /// Which of `configure`, `write` and `read` the user has on a queue that no setting names. Nothing is created.
    package func permissionsOnAnyQueue() async throws -> [String] {
        let name = "queue-of-another-application-\(UUID().uuidString)"
        let probes: [(permission: String, probe: BrokerPermissions.Probe)] = [
            ("configure", .configureQueue(name)),
            ("write", .bind(name, exchange: "\(name).x")),
            ("read", .consume(name)),
        ]
        var granted: [String] = []
        for (permission, probe) in probes {
            let missing = try await perform { (connection, channel) throws(AMQPError) in
                try BrokerPermissions.missing(for: probe, on: connection, channel: channel)
            }
            if missing != "\(permission) queue \(name)" { granted.append(permission) }
        }
        return granted
    }
}

extension SecurityFinding {
    /// The finding about how far the broker user's permissions reach.
    ///
    /// - Parameter broad: The user's permissions on queues that it does not need.
    package static func brokerUser(_ user: String, virtualHost: String, broad: [String]) -> Self {
        guard !broad.isEmpty else { return .ok("broker", "\(user) cannot use arbitrary queues") }
        // A virtual host of its own already keeps an application apart from others.
        return Self(
            virtualHost == "/" ? .problem : .note,
            "broker",
            "\(user) can \(broad.joined(separator: ", ")) every queue of the virtual host \(virtualHost)",
            fix: "run rabbitmqctl set_permissions with the patterns in docs/security/permissions.md"
        )
    }

    /// A finding if the login is RabbitMQ's default account, or has a password that is as easy to guess.
    package static func rabbitMQLogin(_ setting: String, user: String, password: String) -> [Self] {
        guard password == "guest" || password == user else { return [] }
        return [
            Self(
                .problem,
                setting,
                "the login uses a default or easily guessed password",
                fix: "create a user with rabbitmqctl add_user and a random password, and delete the old user"
            )
        ]
    }

    /// The finding about whether the management API's user is an administrator.
    package static func managementUser(_ user: String, tags: [String]) -> Self {
        guard tags.contains("administrator") else { return .ok("management", "user \(user) is not an administrator") }
        return Self(
            .problem,
            "management",
            "user \(user) is an administrator, who can create users and grant any permission",
            fix: "run rabbitmqctl set_user_tags \(user) monitoring, and use another user for chard topology apply"
        )
    }
}
