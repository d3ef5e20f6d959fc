import ChardMonitorModel

/// Caches that do not help.
package enum CacheHitsRule: AlertRule {
    package static let name = "cache-hits"
    package static let summary =
        "Cache hit rate of inference requests, from the Redis counters metrics:inference:*"
    package static let unit = AlertUnit.percent
    package static let defaults = AlertRuleSettings(threshold: 50, hold: 900, severity: .warning)
    /// Fewer requests say nothing.
    static let minimum = 10

    package static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        guard let cache = inputs.cache else { return nil }
        guard cache.requests >= minimum else { return [] }
        let percent = min(100, Double(cache.hits) / Double(cache.requests) * 100)
        return [
            AlertReading(
                subject: "",
                value: percent,
                level: AlertReading.below(settings.threshold, percent),
                text: "the inference cache hit rate is \(unit.text(percent)): "
                    + "\(Format.count(cache.hits)) of \(Format.count(cache.requests))",
                advice: "check whether requests repeat and whether the caches are large enough"
            )
        ]
    }

    /// Requests are counted from the first look on.
    package static func canTell(_ subject: String, _ inputs: AlertInputs, _ settings: AlertRuleSettings) -> Bool {
        inputs.watched >= settings.hold || inputs.cache.map { $0.requests >= minimum } ?? false
    }
}
