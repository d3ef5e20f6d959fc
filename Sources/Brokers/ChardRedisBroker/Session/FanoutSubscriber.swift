/// A subscription to a fanout exchange, which is a set of Pub/Sub patterns.
struct FanoutSubscriber {
    /// Where the messages go.
    enum Target: Equatable {
        /// Straight to the channel, for the `Subscription` with this name.
        case subscription(name: String)
        /// To the list of this queue.
        case queue(String)
    }

    let exchange: String
    /// The routing keys, which may have wildcards.
    var keys: [String]
    let channel: RedisChannel
    let target: Target

    /// Whether to take the copy of a message that Redis has sent for this pattern.
    ///
    /// Redis sends a message once for each pattern that matches. A key without wildcards takes precedence.
    func wants(pattern: String, channel name: String, names: RedisKeys) -> Bool {
        if let exact = keys.first(where: { names.channel(of: exchange, key: $0) == name }) {
            return names.pattern(of: exchange, key: exact) == pattern
        }
        return keys.contains { names.pattern(of: exchange, key: $0) == pattern }
    }
}
