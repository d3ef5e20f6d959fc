import CeleryWorker

/// The limits of one client that are counted in Redis.
struct ClientLimits: Sendable {
    let rate: RateLimit?
    /// The size of the rate's token bucket.
    let burst: Int
    /// The most tasks and durable processes per day.
    let quota: Int?
    let maxInFlight: Int?
    /// How long after it is due a task without a result still counts as in flight.
    let inFlightTimeout: Duration
    /// `RATE BURST QUOTA MAX_IN_FLIGHT` for `count_usage.lua`, with 0 for no limit. Empty if there is none at all.
    let argument: String

    init(reading reader: SettingsReader) {
        let keys = ConfigKeys.Clients.self
        rate = Self.rate(reading: reader)
        let configuredBurst = reader.integer(keys.burst, in: 1...1_000_000_000)
        if configuredBurst != nil, !reader.has(keys.rate) { reader.problem("requires rate", keys.burst) }
        burst = configuredBurst ?? Self.defaultBurst(for: rate)
        quota = Self.quota(reading: reader)

        maxInFlight = reader.integer(keys.maxInFlight, in: 1...100_000)
        let timeout = reader.duration(keys.inFlightTimeout, in: .seconds(1) ... .seconds(7 * 86_400))
        if timeout != nil, !reader.has(keys.maxInFlight) {
            reader.problem("requires max_in_flight", keys.inFlightTimeout)
        }
        inFlightTimeout = timeout ?? .seconds(3600)

        let isUnlimited = rate == nil && quota == nil && maxInFlight == nil
        argument = isUnlimited ? "" : "\(rate?.perSecond ?? 0) \(burst) \(quota ?? 0) \(maxInFlight ?? 0)"
    }

    /// An `argument` that has a quota and no other limit.
    static func scriptArgument(quota: Int) -> String { "0 0 \(quota) 0" }

    private static func rate(reading reader: SettingsReader) -> RateLimit? {
        let key = ConfigKeys.Clients.rate
        guard let value = reader.text(key) else { return nil }
        guard let rate = RateLimit(value.text), (1e-4...1e9).contains(rate.perSecond) else {
            reader.problem("must be a rate such as 100/s, 600/m or 1000/h, not \(value.quoted)", key, at: value)
            return nil
        }
        return rate
    }

    /// The number in the rate as it was written, such as 600 for `600/m`.
    private static func defaultBurst(for rate: RateLimit?) -> Int {
        guard let rate else { return 1 }
        let number = String(rate.description.prefix { $0 != "/" }).trimmed
        return Int((Double(number) ?? 1).rounded(.up))
    }

    private static func quota(reading reader: SettingsReader) -> Int? {
        let key = ConfigKeys.Clients.quota
        guard let value = reader.text(key) else { return nil }
        let number = value.text.hasSuffix("/d") ? String(value.text.dropLast(2)) : value.text
        guard let quota = Int(number), (1...1_000_000_000_000).contains(quota) else {
            reader.problem("must be a number per day such as 100000/d, not \(value.quoted)", key, at: value)
            return nil
        }
        return quota
    }
}
