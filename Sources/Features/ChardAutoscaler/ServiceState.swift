import CeleryProtocol
import OrderedCollections

/// A service as it was last seen, and what was decided.
struct ServiceState: Sendable {
    var service: AutoscaleSettings.Service
    /// nil: there is no such service, or the engine did not answer.
    var sample: ServiceSample?
    var decision: ScalingDecision?
    var problem: String?

    /// As `autoscaler-status` has it.
    var value: CeleryValue {
        .map([
            "service": .string(service.name), "queues": .array(service.queues.map { .string($0) }),
            "min": .int(service.rules.min), "max": .int(service.rules.max),
            "replicas": .optional(sample?.replicas), "running": .optional(sample?.running),
            "wanted": .optional(decision?.wanted), "reason": .string(problem ?? decision?.reason ?? ""),
            "cooldown": .double(ServiceSample.rounded(decision?.cooldown ?? 0)),
            "metrics": .map(sample?.metrics ?? [:]), "rules": service.rules.value,
        ])
    }
}

extension ScalingRules {
    /// By the names of the figures: above `up` there are more replicas, only below `down` fewer.
    fileprivate var value: CeleryValue {
        var limits: CeleryMap = ["cooldown": .map(["up": .double(cooldownUp), "down": .double(cooldownDown)])]
        for (name, band) in [("queue_length", queueLength), ("cpu", cpu)] {
            guard let band else { continue }
            limits[name] = .map(["target": .double(band.target), "up": .double(band.up), "down": .double(band.down)])
        }
        for (name, limit) in [("memory", memory), ("oldest_message", oldestMessage), ("active", active)] {
            if let limit { limits[name] = .map(["up": .double(limit)]) }
        }
        return .map(limits)
    }
}

extension ServiceSample {
    /// The figures by their names in events and metrics; what is not known is null.
    var figures: [(name: String, value: Double?)] {
        [
            ("cpu", cpu), ("memory", memory), ("queue_length", queueLength), ("oldest_message", oldestMessage),
            ("arrival_rate", arrivalRate), ("finish_rate", finishRate), ("active", busy), ("slots", slots),
            ("paused", paused), ("parked", parked),
        ]
    }

    var metrics: CeleryMap {
        CeleryMap(
            figures.map { ($0.name, $0.value.map { .double(Self.rounded($0)) } ?? .null) },
            uniquingKeysWith: { $1 }
        )
    }

    /// To the thousandth.
    static func rounded(_ number: Double) -> Double { (number * 1000).rounded() / 1000 }
}

extension CeleryValue {
    fileprivate static func optional(_ number: Int?) -> CeleryValue { number.map { .int($0) } ?? .null }
}
