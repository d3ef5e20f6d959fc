/// The messages whose senders have had a timeout, but which the broker may still take.
///
/// A slow or blocked broker would get a copy for each attempt. So the next attempt shares the outcome of the first.
struct OverduePublishes {
    enum Standing {
        /// By its delivery tag on the current channel.
        case unconfirmed(tag: UInt64)
        case confirmed
    }

    /// Senders that never try again leave their entries behind.
    private static let capacity = 100_000

    private var standings: [String: Standing] = [:]
    private var unconfirmed: [UInt64: String] = [:]

    mutating func add(_ message: BrokerMessage, tag: UInt64) {
        guard let id = message.sendID else { return }
        if standings.count >= Self.capacity { self = OverduePublishes() }
        standings[id] = .unconfirmed(tag: tag)
        unconfirmed[tag] = id
    }

    /// Nil unless the message is another attempt of one of them.
    mutating func take(_ message: BrokerMessage) -> Standing? {
        guard !standings.isEmpty, let id = message.sendID else { return nil }
        let standing = standings.removeValue(forKey: id)
        if case .unconfirmed(let tag)? = standing { unconfirmed[tag] = nil }
        return standing
    }

    mutating func settle(_ tag: UInt64, isAccepted: Bool) {
        guard !unconfirmed.isEmpty, let id = unconfirmed.removeValue(forKey: tag) else { return }
        standings[id] = isAccepted ? .confirmed : nil
    }

    /// Call it when the channel is gone. Nobody knows what became of its messages.
    mutating func forgetUnconfirmed() {
        for id in exchange(&unconfirmed, with: [:]).values { standings[id] = nil }
    }
}
