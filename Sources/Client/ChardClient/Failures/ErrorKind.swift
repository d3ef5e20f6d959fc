import ChardRedis

/// Classifies the errors of servers, in one place.
package enum ErrorKind: Sendable, Hashable {
    /// It is retried with backoff.
    case transient
    /// It is retried, and health reports the fix.
    case operatorAction(remedy: String)
    /// A retry would fail too.
    case final

    package init(_ error: any Error) {
        switch error {
        case let error as BrokerError: self.init(error)
        case let error as RedisError: self.init(error)
        case let error as any ErrorWithRemedy: self = error.remedy.map { .operatorAction(remedy: $0) } ?? .transient
        default: self = .transient
        }
    }

    private init(_ error: BrokerError) {
        self =
            switch error.kind {
            case .loginRefused: .operatorAction(remedy: "check the user and the password in the broker's URL")
            // The error itself says what to do.
            case .blocked: .operatorAction(remedy: "")
            case _ where !error.isRefusal: .transient
            case .denied:
                .operatorAction(remedy: "grant the broker user the missing permission, see `chard check`")
            // Only an exchange that the sender chose can be missing.
            case .notFound where error.isMissingExchange: .final
            case .notFound, .unroutable:
                .operatorAction(remedy: "run `chard topology apply` to create missing queues and exchanges")
            default: .final
            }
    }

    private init(_ error: RedisError) {
        switch error {
        case .authenticationRefused: self = .operatorAction(remedy: "")
        case .server(let error):
            switch error.code {
            case "OOM": self = .operatorAction(remedy: "free memory in Redis or raise its maxmemory")
            case "MISCONF": self = .operatorAction(remedy: "Redis can't save to disk, check its log")
            case "READONLY": self = .operatorAction(remedy: "the result backend's URL must point to the primary")
            case _ where error.isRefusal:
                self = .operatorAction(remedy: "grant the Redis user the missing permission, see `chard check`")
            default: self = .transient
            }
        default: self = .transient
        }
    }

    /// False for an error in the data, such as a result that cannot be decoded.
    package static func isOfServer(_ error: any Error) -> Bool { error is BrokerError || error is RedisError }

    package var needsOperator: Bool { if case .operatorAction = self { true } else { false } }
}
