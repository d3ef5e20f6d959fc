/// Shares the turns of model servers and vector stores between workers. A turn allows one call in flight.
///
/// A worker reports how many turns it has, instead of taking and freeing each one. So a request can be repeated or
/// lost, and a store that has lost its data learns the truth from the next requests.
package protocol TurnStore: Sendable {
    /// Records the turns that a worker has, and returns how many more it gets.
    func takeTurns(_ request: TurnRequest) async throws -> Int
    /// Records that a queue's tasks wait for a server, for at least `time`.
    func markBusy(_ waits: [BusyServer], for time: Duration) async throws
    func busyServers() async throws -> [BusyServer]
}

/// The times and counts that all implementations of ``TurnStore`` use. Turns expire after `HoldLimits.lease`.
package enum TurnLimits {
    /// A waiting worker loses its precedence if it has not asked again for this long.
    package static let claimLifetime = Duration.seconds(1)
    /// After this many turns that passed an earlier claim, the earliest one goes first.
    package static let maxPasses = 32
    /// How long a server counts as busy after a task has waited for its turn.
    package static let busyLifetime = Duration.seconds(5)
}

/// One worker's turns at one server, and the claim of its first waiting call.
///
/// Claims go by their priority, then by whose tenant has had no turn for the longest time, and then by their age.
package struct TurnRequest: Sendable {
    package var server: String
    package var worker: String
    package var maxCalls: Int
    /// How many turns the worker has.
    package var held: Int
    /// How many more it can use now. With 0, it has no claim.
    package var wanted = 0
    package var priority = 0
    /// The fairness key of the first waiting call.
    package var tenant = ""
    /// How long the worker has waited for a turn.
    package var waited = Duration.zero
    /// How old the other workers' reports may be for their turns to count, and for their claims.
    package var lease = HoldLimits.lease
    package var claimLifetime = TurnLimits.claimLifetime

    package init(server: String, worker: String, maxCalls: Int, held: Int) {
        self.server = server
        self.worker = worker
        self.maxCalls = maxCalls
        self.held = held
    }
}

/// A server, and a queue whose tasks wait for its turns.
package struct BusyServer: Sendable, Hashable {
    package var server: String
    package var queue: String

    package init(server: String, queue: String) {
        self.server = server
        self.queue = queue
    }

    package var text: String { "\(server)\t\(queue)" }

    init?(_ text: String) {
        let parts = text.split(separator: "\t", maxSplits: 1)
        guard parts.count == 2 else { return nil }
        self.init(server: String(parts[0]), queue: String(parts[1]))
    }
}
