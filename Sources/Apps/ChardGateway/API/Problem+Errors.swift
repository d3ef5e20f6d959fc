import CeleryWorker
import ChardPostgres
import ChardRedis

/// An error that knows its response.
protocol ProblemConvertible: Error {
    var problem: Problem { get }
}

extension Problem {
    /// Nil unless a server is unavailable.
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
