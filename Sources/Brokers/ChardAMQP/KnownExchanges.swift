/// The exchanges that a publisher knows to exist on its broker.
///
/// Publishing to a missing exchange closes the channel, which loses the confirms of all messages in flight. Those would
/// be resent and arrive twice, so the publisher checks each new exchange first.
struct KnownExchanges {
    private static let limit = 10_000

    private var names: Set<String> = []

    /// Checks that an exchange exists, unless it is already known.
    ///
    /// - Returns: The broker's error if the exchange cannot be used.
    /// - Throws: Only if the connection is lost.
    mutating func refusal(
        of name: String,
        on connection: AMQPConnection,
        channel: UInt16
    ) throws(AMQPError) -> AMQPError? {
        guard !name.isEmpty, !names.contains(name) else { return nil }
        do throws(AMQPError) {
            try connection.openChannel(channel)
            try connection.declareExchange(name, passive: true, channel: channel)
            connection.closeChannel(channel)
        } catch {
            guard !error.endsConnection else { throw error }
            return AMQPError(error.code, attempt: "publishing to exchange \(name)", reason: error.reason)
        }
        // An application may have an exchange for each customer, so the set must be bounded.
        if names.count >= Self.limit { names.removeAll() }
        names.insert(name)
        return nil
    }

    mutating func forget() { names.removeAll() }
}
