import ChardMonitorModel

/// Replicas of the result store that fall behind.
package enum RedisLagRule: AlertRule {
    package static let name = "redis-lag"
    package static let summary =
        "Replica lag of the result backend's Redis (INFO replication), including disconnected replicas"
    package static let unit = AlertUnit.seconds
    package static let defaults = AlertRuleSettings(threshold: 10, hold: 0, severity: .critical)

    package static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        inputs.replicas?.map { replica in
            AlertReading(
                subject: replica.address,
                value: replica.lag,
                level: AlertReading.above(settings.threshold, replica.lag),
                text: replica.isGone
                    ? "the Redis replica \(replica.address) has been disconnected for \(Format.duration(replica.lag))"
                    : "the Redis replica \(replica.address) is \(Format.duration(replica.lag)) behind",
                advice: "check that the replica is running and can reach its master, "
                    + "or a master failure will lose results"
            )
        }
    }

    /// One that has left is not remembered.
    package static func canTell(_ subject: String, _ inputs: AlertInputs, _ settings: AlertRuleSettings) -> Bool {
        inputs.watched >= ReplicaMemory.memory || inputs.replicas?.contains { $0.address == subject } ?? false
    }
}
