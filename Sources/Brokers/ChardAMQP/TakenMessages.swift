/// The exchanges and the body size that the broker has accepted from a publisher on its current connection.
///
/// The broker closes the channel when a message is too large or the user lacks a permission, which loses the confirms
/// of all messages in flight. Those would be resent and arrive twice. So the publisher sends a message on its own
/// unless the broker has already accepted a similar one.
struct TakenMessages {
    /// Every broker accepts a body of this size.
    private static let safeBodySize = 65_536
    private static let maxExchanges = 10_000

    private var largestBodySize = safeBodySize
    /// Most messages go to the default exchange, so it has a flag instead of an entry in `exchanges`.
    private var hasDefaultExchange = false
    private var exchanges: Set<String> = []

    /// Whether the broker has accepted a message for the same exchange, and one that was at least as large.
    func includes(_ message: BrokerMessage) -> Bool {
        message.body.count <= largestBodySize
            && (message.exchange.isEmpty ? hasDefaultExchange : exchanges.contains(message.exchange))
    }

    mutating func insert(_ message: BrokerMessage) {
        largestBodySize = max(largestBodySize, message.body.count)
        guard !message.exchange.isEmpty else {
            hasDefaultExchange = true
            return
        }
        if exchanges.count >= Self.maxExchanges { exchanges.removeAll() }
        exchanges.insert(message.exchange)
    }
}
