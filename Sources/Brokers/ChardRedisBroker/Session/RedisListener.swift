import ChardIO
import ChardRedis

/// A session's second socket. It receives broadcasts, wake-ups from other consumers, and reports of changed lists.
final class RedisListener {
    /// Something that the server has sent without a request.
    enum Notice {
        case broadcast(pattern: String, channel: String, json: [UInt8])
        case wake(queue: String)
        /// Nil if the server has been flushed.
        case changed(keys: [String]?)
    }

    private static let invalidations = "__redis__:invalidate"

    let link: RedisBrokerLink
    /// Whether the user may subscribe to the lease's channel.
    private(set) var canBeWoken = false
    /// Whether the server reports changes of keys. Some proxies and managed servers do not.
    private(set) var isTracking = false
    private(set) var patterns: Set<String> = []
    /// The notices that arrived while a reply was awaited.
    private var notices: [Notice] = []
    private var pingedAt: MonotonicTime?

    /// - Parameter commands: The connection whose reads are tracked. It must have no replies due.
    init(tracking commands: RedisBrokerLink, name: String, lease: String) throws(BrokerError) {
        link = try RedisBrokerLink(
            commands.broker,
            url: commands.url,
            name: name + " listener",
            beside: commands.stream
        )
        link.append(RedisCommand("CLIENT", "ID"))
        let id = try link.nextReply().integer
        canBeWoken = try request(RedisCommand("SUBSCRIBE", link.broker.keys.wake + lease)).array != nil
        guard let id, try request(RedisCommand("SUBSCRIBE", Self.invalidations)).array != nil else { return }
        commands.append(RedisCommand("CLIENT", "TRACKING", "ON", "REDIRECT", id, "OPTIN"))
        isTracking = try commands.nextReply().text == "OK"
    }

    var hasInput: Bool { !notices.isEmpty || link.stream.hasReply }

    /// Returns when the server has confirmed the changes.
    func listen(to wanted: Set<String>) throws(BrokerError) {
        for pattern in patterns.subtracting(wanted) {
            _ = try request(RedisCommand("PUNSUBSCRIBE", pattern))
            patterns.remove(pattern)
        }
        for pattern in wanted.subtracting(patterns) {
            _ = try link.checked(try request(RedisCommand("PSUBSCRIBE", pattern)), "subscribing to \(pattern)")
            patterns.insert(pattern)
        }
    }

    /// A subscriber sends nothing else, so only this reveals a dead connection. The next `receive` sends it.
    func ping() {
        guard pingedAt == nil else { return }
        link.append(RedisCommand("PING"))
        pingedAt = .now
    }

    /// Returns the notices that have arrived. Throws if a ping has had no reply for too long.
    ///
    /// - Parameter notSilentBefore: A time up to which the server's silence does not count.
    func receive(isReadable: Bool, notSilentBefore: MonotonicTime?) throws(BrokerError) -> [Notice] {
        if let pingedAt, let notSilentBefore { self.pingedAt = max(pingedAt, notSilentBefore) }
        try link.flush()
        try link.io { (stream) throws(RedisError) in
            if isReadable { try stream.receive() }
            while let reply = stream.takeReply() { _ = takeUnrequested(reply) }
            if let pingedAt { try stream.checkSilence(since: pingedAt) }
        }
        return exchange(&notices, with: [])
    }

    private func request(_ command: RedisCommand) throws(BrokerError) -> RedisValue {
        link.append(command)
        while true {
            let reply = try link.nextReply()
            if !takeUnrequested(reply) { return reply }
        }
    }

    /// Handles a message or the reply to a ping. Returns false for any other reply.
    private func takeUnrequested(_ reply: RedisValue) -> Bool {
        let parts = reply.array ?? []
        switch (parts.first?.text, parts.count) {
        case ("pmessage", 4):
            let pattern = parts[1].text ?? ""
            let channel = parts[2].text ?? ""
            notices.append(.broadcast(pattern: pattern, channel: channel, json: parts[3].bytes ?? []))
        case ("message", 3) where parts[1].text == Self.invalidations:
            notices.append(.changed(keys: parts[2].array?.compactMap(\.text)))
        case ("message", 3): notices.append(.wake(queue: parts[2].text ?? ""))
        // While a ping is unanswered, the next reply that is no message belongs to it.
        default: return pingedAt.take() != nil
        }
        return true
    }
}
