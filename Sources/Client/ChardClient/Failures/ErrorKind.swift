import CeleryProtocol
import ChardCompression
import ChardRedis

/// The class of an error, which decides whether the operation is retried and what the health check reports.
///
/// An error is final only if it is known to depend on the data. Any other may be a server's, and must not fail a task.
package enum ErrorKind: Sendable, Hashable {
    /// The operation is retried with backoff.
    case transient
    /// The operation is retried, and the health check reports the remedy. It is empty if the error's description has
    /// it.
    case operatorAction(remedy: String)
    /// A retry would fail too.
    case final

    package init(_ error: any Error) {
        switch error {
        case let error as BrokerError: self.init(error)
        case let error as RedisError: self.init(error)
        case let error as RedisServerError: self.init(RedisError.server(error))
        case let error as any ErrorWithRemedy:
            if let remedy = error.remedy {
                self = .operatorAction(remedy: remedy)
            } else {
                self = error.isPermanent ? .final : .transient
            }
        case is JSONError, is SerializationError, is AMQPFormatError, is CompressionError, is CeleryCodingError,
            is MessageError, is CanvasError, is UnsendableSignature, CeleryError.unencodable:
            self = .final
        default: self = .transient
        }
    }

    private init(_ error: BrokerError) {
        self =
            switch error.kind {
            case .loginRefused: .operatorAction(remedy: "check the user and the password in the broker's URL")
            // The error's description contains the remedy.
            case .blocked: .operatorAction(remedy: "")
            case _ where !error.isRefusal: .transient
            case .denied:
                .operatorAction(remedy: "grant the broker user the missing permission, see `chard check`")
            // Only an exchange that the sender chose can be missing.
            case .notFound where error.isMissingExchange: .final
            case .notFound, .unroutable:
                .operatorAction(remedy: "run `chard topology apply` to create missing queues and exchanges")
            default: error.affectsAllMessages ? .transient : .final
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

    /// Whether the error comes from the broker or from Redis, as opposed to bad data such as an undecodable result.
    package static func isOfServer(_ error: any Error) -> Bool { error is BrokerError || error is RedisError }

    package var needsOperator: Bool { if case .operatorAction = self { true } else { false } }
}
