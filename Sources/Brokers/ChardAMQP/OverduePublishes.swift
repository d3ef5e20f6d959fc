/// Messages whose publish has timed out for the sender, but which the broker may still confirm.
///
/// Without this record, a slow or blocked broker would receive one copy for each attempt. With it, a later attempt
/// shares the outcome of the first.
struct OverduePublishes {
    enum Status {
        /// The message has this delivery tag on the current channel.
        case unconfirmed(tag: UInt64)
        case confirmed
    }

    /// Bounds the entries, because those of senders that never retry are not removed.
    private static let capacity = 100_000

    /// The status of each message, by its send ID.
    private var statuses: [String: Status] = [:]
    /// The send IDs of the unconfirmed messages, by delivery tag.
    private var unconfirmed: [UInt64: String] = [:]

    mutating func add(_ message: BrokerMessage, tag: UInt64) {
        guard let id = message.sendID else { return }
        if statuses.count >= Self.capacity { self = OverduePublishes() }
        statuses[id] = .unconfirmed(tag: tag)
        unconfirmed[tag] = id
    }

    /// Removes and returns the status of an earlier attempt to send this message, if there was one.
    mutating func take(_ message: BrokerMessage) -> Status? {
        guard !statuses.isEmpty, let id = message.sendID else { return nil }
        let status = statuses.removeValue(forKey: id)
        if case .unconfirmed(let tag)? = status { unconfirmed[tag] = nil }
        return status
    }

    /// Records the broker's ack or nack. A message that was nacked is forgotten, so that its next attempt is sent.
    mutating func settle(_ tag: UInt64, isAccepted: Bool) {
        guard !unconfirmed.isEmpty, let id = unconfirmed.removeValue(forKey: tag) else { return }
        statuses[id] = isAccepted ? .confirmed : nil
    }

    /// Forgets the unconfirmed messages of a channel that has closed, because their outcome is unknown.
    mutating func forgetUnconfirmed() {
        for id in exchange(&unconfirmed, with: [:]).values { statuses[id] = nil }
    }
}
