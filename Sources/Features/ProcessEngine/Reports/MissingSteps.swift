/// What the searches for lost steps have learned so far. Times are milliseconds since 1970, on the database's clock.
struct MissingSteps: Sendable, Codable {
    /// What one search has learned about a step.
    enum Finding: Sendable, Equatable {
        case found
        /// The task may be in a backlog, or on a worker that does not reply.
        case unknown
        /// The task is nowhere that can be searched. `isCertain` is false if it could be somewhere else.
        case missing(isCertain: Bool)
    }

    /// A step that searches have missed.
    struct Entry: Sendable, Codable {
        /// The key of the step's process.
        let process: String
        /// When a search first missed the step.
        let since: Int
        var misses = 0
    }

    /// How long a step must be missing if it could be somewhere that cannot be searched: one day.
    static let uncertainTimeout = 86_400_000
    /// How many searches must miss a step, because one can miss a message that is moving between a queue and a worker.
    private static let minMisses = 3

    /// The time of the first search. Redis may lack the wait locations of older steps, after an upgrade or a flush.
    let since: Int
    /// When a Celery worker last consumed each queue.
    private(set) var celeryQueues: [String: Int] = [:]
    /// The missing steps, by task ID.
    var entries: [String: Entry] = [:]

    init(since: Int) { self.since = since }

    /// Records the queues that Celery workers consume now, and forgets those that they stopped consuming long ago.
    mutating func noteCeleryWorkers(on queues: Set<String>, now: Int) {
        for queue in queues { celeryQueues[queue] = now }
        celeryQueues = celeryQueues.filter { now - $0.value < Self.uncertainTimeout }
    }

    /// Records what a search has learned about a step.
    ///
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
        let timeout = max(grace, isCertain ? 0 : Self.uncertainTimeout)
        return entry.misses >= Self.minMisses && now - entry.since >= timeout
    }
}
