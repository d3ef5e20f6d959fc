import CeleryWorker
import ChardIO
import ChardPostgres
import Logging
import Synchronization

/// The state of a relay, for its health check, its metrics and its log.
final class RelayStatus: Sendable {
    struct State {
        /// The error that stops the whole relay, or nil if it works.
        var problem: String? = "not connected yet"
        var isLeading = false
        var isStopping = false
        /// When the oldest row was created, in seconds since 1970 by this machine's clock.
        var oldestRowTime: Double?
        /// Whether the last attempt to read `oldestRowTime` succeeded.
        var isAgeKnown = false
        /// The numbers of rows that this relay has published and rejected.
        var sent = 0
        var refused = 0
    }

    let holds: OutboxHolds
    private let logger: Logger
    private let state = Mutex(State())

    init(logger: Logger) {
        self.logger = logger
        holds = OutboxHolds(logger: logger)
    }

    func update(_ change: (inout State) -> Void) { state.withLock { change(&$0) } }

    var sent: Int { state.withLock(\.sent) }

    /// Records an error that stops the whole relay, and logs it once.
    func fail(_ error: any Error) {
        let isMissing = (error as? PostgresError)?.isMissingTable == true
        let problem = "\(error)" + (isMissing ? "; run chard relay install" : "")
        let isNew = state.withLock { state in
            defer { state.problem = problem }
            return state.problem != problem
        }
        if isNew { logger.error("relay: \(problem)") }
    }

    /// Clears the error that `fail(_:)` has recorded.
    func recover() { update { $0.problem = nil } }

    var health: ProcessHealth {
        let state = state.withLock { $0 }
        let verdict: ProcessHealth.Verdict = state.problem.map { .failing($0) } ?? holds.verdict
        return ProcessHealth(checks: [.init("outbox", verdict)], isStopping: state.isStopping)
    }

    var metrics: [HealthMetric] {
        let state = state.withLock { $0 }
        let age = state.oldestRowTime.map { max(0, WallClock.seconds - $0) } ?? 0
        return [
            HealthMetric("chard_relay_leading", "1 if this relay is the leader", state.isLeading ? 1 : 0),
            HealthMetric(
                "chard_relay_age_seconds",
                "Age of the oldest task in the outbox",
                state.isAgeKnown ? [([], age)] : []
            ),
            HealthMetric(
                "chard_relay_sent_total",
                isCounter: true,
                "Tasks published by this relay",
                Double(state.sent)
            ),
            HealthMetric(
                "chard_relay_refused_total",
                isCounter: true,
                "Tasks that the broker permanently rejected, moved to chard.outbox_refused",
                Double(state.refused)
            ),
        ]
    }
}
