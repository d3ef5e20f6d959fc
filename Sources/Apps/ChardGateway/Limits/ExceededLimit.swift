import CeleryWorker

/// The limit of a client that denies a request. The raw values are the reasons that `count_usage.lua` returns.
enum ExceededLimit: String, Sendable {
    /// The batch is larger than a limit, so no retry can succeed.
    case batchSize = "batch"
    case quota
    case rate
    case tasksInFlight = "flight"

    init(reason: String) { self = Self(rawValue: reason) ?? .rate }

    /// The response to the denied request.
    func problem(for client: GatewayClient, retryAfter: Duration) -> Problem {
        let limits = client.limits
        switch self {
        case .batchSize:
            let burst = limits.rate == nil ? nil : limits.burst
            let maxTasks = [burst, limits.quota, limits.maxInFlight].compactMap { $0 }.min() ?? 0
            let detail = "the limits of \(client.name) allow at most \(maxTasks) tasks at once; split the batch"
            return Problem(.tooLarge, detail)
        case .quota:
            let detail = "\(client.name) would exceed its quota of \(limits.quota ?? 0) per day; it resets at 00:00 UTC"
            return Problem(.quotaExceeded, detail, retryAfter: retryAfter)
        case .rate:
            let detail =
                "\(client.name) has exceeded its rate of \(limits.rate?.description ?? ""); send fewer requests"
            return Problem(.rateLimited, detail, retryAfter: retryAfter)
        case .tasksInFlight:
            let detail =
                "\(client.name) may have \(limits.maxInFlight ?? 0) tasks in flight; wait for one to end, or cancel one"
            return Problem(.tooManyInFlight, detail, retryAfter: retryAfter)
        }
    }
}

extension Problem.Kind {
    static let quotaExceeded = Self(429, "quota-exceeded", "The client has used its daily quota")
    static let tooManyInFlight = Self(429, "too-many-in-flight", "The client has too many unfinished tasks")
}
