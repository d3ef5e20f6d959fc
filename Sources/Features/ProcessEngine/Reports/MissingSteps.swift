/// What the searches for lost steps have learned so far. Times are milliseconds since 1970, on the database's clock.
struct MissingSteps: Sendable, Codable {
    /// What one search has learned about a step.
    enum Finding: Sendable, Equatable {
        case found
        /// It may be in a backlog, or on a worker that does not reply.
        case unknown
        /// It is in no place that can be searched. `isCertain` is false if it could be in another place.
        case missing(isCertain: Bool)
    }

    struct Entry: Sendable, Codable {
        let process: String
        let since: Int
        var misses = 0
    }

    /// How long a missing step is awaited if it could be in a place that cannot be searched.
    static let longestDoubt = 86_400_000
    /// One search can miss a message that is on its way from one place to the next.
    private static let leastMisses = 3

    /// The first search. Redis may lack the wait locations of older steps, after an upgrade or a flush.
    let since: Int
    /// By queue, when a Celery worker last consumed it.
    private(set) var celeryQueues: [String: Int] = [:]
    /// By task ID.
    var entries: [String: Entry] = [:]

    init(since: Int) { self.since = since }

    mutating func noteCeleryWorkers(on queues: Set<String>, now: Int) {
        for queue in queues { celeryQueues[queue] = now }
        celeryQueues = celeryQueues.filter { now - $0.value < Self.longestDoubt }
    }

    /// - Parameter grace: How long a step must be missing, so that a worker can reconnect or a lease can end.
    /// - Returns: Whether the step is lost.
    mutating func update(_ id: String, of process: String, with finding: Finding, grace: Int, now: Int) -> Bool {
        guard case .missing(let isCertain) = finding else {
            if finding == .found { entries[id] = nil }
            return false
        }
        var entry = entries[id] ?? Entry(process: process, since: now)
        entry.misses += 1
        entries[id] = entry
        return entry.misses >= Self.leastMisses && now - entry.since >= max(grace, isCertain ? 0 : Self.longestDoubt)
    }
}
