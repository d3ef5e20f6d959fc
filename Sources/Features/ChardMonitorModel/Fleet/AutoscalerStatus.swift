import CeleryProtocol
import OrderedCollections

/// What an autoscaler says of itself and of the services that it looks after: the event `autoscaler-status`.
package struct AutoscalerStatus: Sendable, Hashable, Codable {
    /// `autoscaler@host`.
    package var name: String
    /// Seconds since 1970, on this machine's clock.
    package var heard: Double
    /// When it said so, by its own clock.
    package var time: Double
    /// Only the leader changes anything.
    package var isLeader: Bool
    /// It decides, and changes nothing.
    package var isDryRun: Bool
    /// Seconds between two looks.
    package var interval: Double?
    package var services: [ScaledService]

    /// It tells of itself every ten seconds.
    static let patience = 40.0
    private static let mostServices = 500

    package func isAlive(at now: Double) -> Bool { now - heard < Self.patience }

    /// Nil for any other event.
    ///
    /// - Parameter now: When it came, by this machine's clock.
    package init?(_ event: CeleryMap, now: Double) {
        guard event["type"]?.stringValue == "autoscaler-status", let name = event["hostname"]?.stringValue,
            !name.isEmpty
        else { return nil }
        self.name = TaskEventReading.cut(name, to: 255)
        heard = now
        time = TaskEventReading.time(event["timestamp"], now: now)
        isLeader = event["leader"]?.boolValue ?? false
        isDryRun = event["dry_run"]?.boolValue ?? false
        interval = event["interval"]?.doubleValue.flatMap { $0 > 0 && $0 < 1e6 ? $0 : nil }
        services = (event["services"]?.arrayValue ?? []).prefix(Self.mostServices).compactMap { ScaledService($0) }
    }
}

/// A service whose replicas follow the work.
package struct ScaledService: Sendable, Hashable, Codable {
    package var name: String
    package var queues: [String]
    package var minimum: Int
    package var maximum: Int
    /// As ordered.
    package var replicas: Int
    /// That run already; nil: nobody told.
    package var running: Int?
    package var wanted: Int?
    /// Why it has as many as it has.
    package var reason: String
    /// Seconds until it may be changed again.
    package var cooldown: Double
    package var metrics: [String: Double]
    /// By the names of the metrics, and `cooldown`: above `up` there are more replicas, below `down` fewer.
    package var rules: [String: [String: Double]]

    init?(_ value: CeleryValue) {
        guard let name = value["service"]?.stringValue, !name.isEmpty else { return nil }
        self.name = TaskEventReading.cut(name, to: 255)
        queues = (value["queues"]?.arrayValue ?? []).prefix(50).compactMap(\.stringValue).map {
            TaskEventReading.cut($0, to: 255)
        }
        minimum = Self.count(value["min"]) ?? 0
        maximum = Self.count(value["max"]) ?? 0
        replicas = Self.count(value["replicas"]) ?? 0
        running = Self.count(value["running"])
        wanted = Self.count(value["wanted"])
        reason = TaskEventReading.cut(value["reason"]?.stringValue ?? "", to: 1000)
        cooldown = value["cooldown"]?.doubleValue.flatMap { $0 > 0 && $0 < 1e7 ? $0 : nil } ?? 0
        metrics = Self.metrics(value["metrics"])
        rules = [:]
        for (name, limits) in (value["rules"]?.mapValue ?? [:]).prefix(40) where name.utf8.count <= 64 {
            rules[name] = Self.metrics(limits)
        }
    }

    package static func count(_ value: CeleryValue?) -> Int? {
        value?.doubleValue.flatMap { $0 >= 0 && $0 < 1e6 ? Int($0) : nil }
    }

    /// What is not known is null there, and missing here.
    package static func metrics(_ value: CeleryValue?) -> [String: Double] {
        var metrics: [String: Double] = [:]
        for (name, value) in (value?.mapValue ?? [:]).prefix(40) where name.utf8.count <= 64 {
            if let number = value.doubleValue, number.isFinite { metrics[name] = number }
        }
        return metrics
    }
}
