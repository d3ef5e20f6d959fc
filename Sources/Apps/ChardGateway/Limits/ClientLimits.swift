import CeleryWorker

/// The limits of one client that are counted in Redis.
struct ClientLimits: Sendable {
    let rate: RateLimit?
    let burst: Int
    /// Tasks and durable processes per day.
    let quota: Int?
    let maxInFlight: Int?
    let inFlightTimeout: Duration
    /// The limits as `count_usage.lua` reads them, with 0 for no limit. Empty if there is none at all.
    let argument: String

    init(reading reader: SettingsReader) {
        let keys = ConfigKeys.Clients.self
        rate = reader.text(keys.rate).flatMap { value in
            if let rate = RateLimit(value.text), (1e-4...1e9).contains(rate.perSecond) { return rate }
            reader.problem("must be a rate such as 100/s, 600/m or 1000/h, not \(value.quoted)", keys.rate, at: value)
            return nil
        }
        let givenBurst = reader.integer(keys.burst, in: 1...1_000_000_000)
        if givenBurst != nil, !reader.has(keys.rate) { reader.problem("requires rate", keys.burst) }
        let count = rate.flatMap { Double(String($0.description.prefix { $0 != "/" }).trimmed) } ?? 1
        burst = givenBurst ?? Int(count.rounded(.up))
        quota = reader.text(keys.quota).flatMap { value in
            let number = value.text.hasSuffix("/d") ? String(value.text.dropLast(2)) : value.text
            if let quota = Int(number), (1...1_000_000_000_000).contains(quota) { return quota }
            reader.problem("must be a number per day such as 100000/d, not \(value.quoted)", keys.quota, at: value)
            return nil
        }
        maxInFlight = reader.integer(keys.maxInFlight, in: 1...100_000)
        let timeout = reader.duration(keys.inFlightTimeout, in: .seconds(1) ... .seconds(7 * 86_400))
        if timeout != nil, !reader.has(keys.maxInFlight) {
            reader.problem("requires max_in_flight", keys.inFlightTimeout)
        }
        inFlightTimeout = timeout ?? .seconds(3600)
        let isUnlimited = rate == nil && quota == nil && maxInFlight == nil
        argument = isUnlimited ? "" : "\(rate?.perSecond ?? 0) \(burst) \(quota ?? 0) \(maxInFlight ?? 0)"
    }
}
