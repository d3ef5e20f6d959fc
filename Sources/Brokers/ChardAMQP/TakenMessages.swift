/// What the broker has taken from a publisher since they were connected.
///
/// It closes the channel for a message that it refuses, for its size or for want of a right, and the confirms of all others
/// that are under way are lost with it: they would have to be sent again, and arrive twice. So what it has not yet taken the
/// like of goes alone.
struct TakenMessages {
    /// No broker refuses a message of this size.
    private static let small = 65_536
    private static let limit = 10_000

    private var largest = small
    /// Most messages go there, and need no search.
    private var hasDefaultExchange = false
    private var exchanges: Set<String> = []

    func includes(_ message: BrokerMessage) -> Bool {
        message.body.count <= largest
            && (message.exchange.isEmpty ? hasDefaultExchange : exchanges.contains(message.exchange))
    }

    mutating func insert(_ message: BrokerMessage) {
        largest = max(largest, message.body.count)
        guard !message.exchange.isEmpty else {
            hasDefaultExchange = true
            return
        }
        if exchanges.count >= Self.limit { exchanges.removeAll() }
        exchanges.insert(message.exchange)
    }
}
