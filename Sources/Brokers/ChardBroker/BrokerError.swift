/// The error of every broker. Its public name stays `AMQPError`, because released programs catch it by that name.
package typealias BrokerError = AMQPError

/// The AMQP reply codes with which a broker closes a channel.
private enum ReplyCode {
    static let accessRefused = 403
    static let notFound = 404
    static let resourceLocked = 405
    static let preconditionFailed = 406
}

extension BrokerError {
    /// What went wrong, without AMQP's reply codes.
    package enum Kind: Sendable, Hashable {
        case unavailable
        case timedOut
        /// The broker accepts no messages for now, for example because its memory is full.
        case blocked
        case loginRefused
        /// The user lacks a permission.
        case denied
        /// The queue or exchange does not exist, or is unavailable. See `isRefusal`.
        case notFound
        /// Another connection has the queue or subscription.
        case inUse
        /// A mandatory message reached no queue.
        case unroutable
        /// The broker did not accept a message, for example because its queue is full.
        case rejected
        case tooLarge
        /// The broker refused the call for another reason.
        case refused
        /// The call could not be made at all.
        case invalid
    }

    package var kind: Kind {
        switch code {
        case .unreachable, .connectionLost, .heartbeatMissed: .unavailable
        case .timedOut: .timedOut
        case .blocked: .blocked
        case .accessRefused: .loginRefused
        case .channelClosed(ReplyCode.accessRefused): .denied
        case .channelClosed(ReplyCode.notFound): .notFound
        case .channelClosed(ReplyCode.resourceLocked): .inUse
        case .channelClosed(ReplyCode.preconditionFailed) where reason.contains("message size"): .tooLarge
        case .channelClosed: .refused
        case .unroutable: .unroutable
        case .nacked: .rejected
        case .invalid: .invalid
        }
    }

    package init(kind: Kind, attempt: String, reason: String) {
        let code: Code =
            switch kind {
            case .unavailable: .connectionLost(0)
            case .timedOut: .timedOut
            case .blocked: .blocked
            case .loginRefused: .accessRefused
            case .denied: .channelClosed(ReplyCode.accessRefused)
            case .notFound: .channelClosed(ReplyCode.notFound)
            case .inUse: .channelClosed(ReplyCode.resourceLocked)
            case .tooLarge, .refused: .channelClosed(ReplyCode.preconditionFailed)
            case .unroutable: .unroutable
            case .rejected: .nacked
            case .invalid: .invalid
            }
        self.init(code, attempt: attempt, reason: reason)
    }

    package static func unroutable(to queue: String) -> BrokerError {
        BrokerError(
            kind: .unroutable,
            attempt: "publishing to \(queue)",
            reason: "the queue is missing; declare it again"
        )
    }

    package static func rejected(by queue: String) -> BrokerError {
        let reason = "the broker rejected a message; check whether the queue is full"
        return BrokerError(kind: .rejected, attempt: "publishing to \(queue)", reason: reason)
    }

    /// Whether the broker refused a call and closed its channel.
    package var closesChannel: Bool { if case .channelClosed = code { true } else { false } }

    package var isMissingExchange: Bool { kind == .notFound && reason.contains("no exchange") }
}
