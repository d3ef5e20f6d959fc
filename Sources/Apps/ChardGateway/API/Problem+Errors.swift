import CeleryWorker
import ChardPostgres
import ChardRedis

/// An error of another module that has a fixed response.
protocol ProblemConvertible: Error {
    var problem: Problem { get }
}

extension Problem {
    /// Returns nil unless the error is a `Problem` or `ProblemConvertible`.
    init?(converting error: any Error) {
        guard let problem = error as? Problem ?? (error as? any ProblemConvertible)?.problem else { return nil }
        self = problem
    }

    /// The response to an error that means that a server is unavailable. Returns nil for any other error.
    init?(outage error: any Error) {
        let reason: String
        switch error {
        case let error as BrokerError:
            reason =
                switch error.kind {
                case .blocked: "the broker has blocked publishers"
                case .rejected: "the broker rejected the task, possibly because its queue is full"
                case .unroutable: "the task's route leads to no queue, which an operator must fix"
                default: "the broker is unavailable"
                }
        case is RedisError: reason = "Redis is unavailable"
        case let error as PostgresError where error.kind != .invalid: reason = "the database is unavailable"
        case CeleryError.timedOut: reason = "a server did not respond in time"
        default: return nil
        }
        self.init(.unavailable, "\(reason); try again later", retryAfter: .seconds(1))
    }
}
