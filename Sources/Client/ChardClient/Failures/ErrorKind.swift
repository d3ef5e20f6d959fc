import ChardRedis

/// What is to be done about an error of a server. It is decided here, for all who meet one.
package enum ErrorKind: Sendable, Hashable {
    /// It passes by itself: tried again.
    case passing
    /// Somebody must mend it, and then it works: tried again, and health says how.
    case mending(remedy: String)
    /// It is final for what was attempted.
    case final

    package init(_ error: any Error) {
        switch error {
        case let error as BrokerError: self.init(error)
        case let error as RedisError: self.init(error)
        case let error as any ErrorWithRemedy: self = error.remedy.map { .mending(remedy: $0) } ?? .passing
        default: self = .passing
        }
    }

    private init(_ error: BrokerError) {
        self =
            switch error.kind {
            case .loginRefused: .mending(remedy: "check the user and the password in the broker's URL")
            // The error itself says what to do.
            case .blocked: .mending(remedy: "")
            case _ where !error.isRefusal: .passing
            case .denied:
                .mending(remedy: "grant the broker user the missing permission, see `chard check`")
            // Only a message that names an exchange of its sender's choice misses one.
            case .notFound where error.isMissingExchange: .final
            case .notFound, .unroutable:
                .mending(remedy: "run `chard topology apply` to create missing queues and exchanges")
            default: .final
            }
    }

    private init(_ error: RedisError) {
        switch error {
        case .authenticationRefused: self = .mending(remedy: "")
        case .server(let error):
            switch error.code {
            case "OOM": self = .mending(remedy: "free memory in Redis or raise its maxmemory")
            case "MISCONF": self = .mending(remedy: "Redis can't save to disk, check its log")
            case "READONLY": self = .mending(remedy: "the result backend's URL must point to the primary")
            case _ where error.isRefusal:
                self = .mending(remedy: "grant the Redis user the missing permission, see `chard check`")
            default: self = .passing
            }
        default: self = .passing
        }
    }

    /// False for an error in the data, such as a result that cannot be decoded.
    package static func isOfServer(_ error: any Error) -> Bool { error is BrokerError || error is RedisError }

    package var isMending: Bool { if case .mending = self { true } else { false } }
}
