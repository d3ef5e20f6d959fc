/// The exchanges that a publisher has seen at its broker.
///
/// A publish to one that is missing closes the channel, and the confirms of all others that are under way are lost with it:
/// they would have to be sent again, and arrive twice. So the publisher looks first.
struct KnownExchanges {
    private static let limit = 10_000

    private var names: Set<String> = []

    /// Looks for the exchange unless it is known. Returns the broker's refusal; throws only when the connection is over.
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
        // Whoever names exchanges after customers has no end of them.
        if names.count >= Self.limit { names.removeAll() }
        names.insert(name)
        return nil
    }

    mutating func forget() { names.removeAll() }
}
