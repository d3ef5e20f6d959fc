import ChardIO
import DequeModule

/// One connection to a Redis server for a thread that may wait for it. It does not reconnect.
///
/// Commands can be pipelined, and replies are taken in order. After an error the stream must not be used again.
package final class RedisStream {
    /// How long the sentinels get to name the master in `isFormerMaster`.
    private static let sentinelTimeout = Duration.milliseconds(600)
    /// `isFormerMaster` picks one of these attempt numbers, so that it begins with a random sentinel.
    private static let sentinelAttempts = 0..<1000

    /// The server's address, for messages.
    package let endpoint: String
    private let url: RedisURL
    private let address: RedisAddress
    private let socket: RedisSocket
    /// How long the server may be silent while a reply is due.
    package var timeout: Duration {
        didSet { if timeout != oldValue { socket.setTCPTimeouts(limit: timeout) } }
    }
    private var replies: Deque<RedisValue> = []
    /// When bytes last arrived.
    package private(set) var lastInput = MonotonicTime.now

    /// Connects and logs in.
    ///
    /// - Parameters:
    ///   - attempt: Each attempt begins with another sentinel.
    ///   - other: A connection whose server to use, because a host name or the sentinels may lead to another one.
    package init(
        url: RedisURL,
        options: RedisConnectionOptions,
        attempt: Int,
        beside other: RedisStream?
    ) throws(RedisError) {
        self.url = url
        endpoint = url.endpointDescription
        timeout = options.responseTimeout
        let limit = options.connectTimeout
        do throws(LookupFailure) {
            let source = other.map { .known($0.address) } ?? url.location.source(attempt: attempt, limit: limit)
            let route = try RedisRoute(from: source, url.tls)
            (address, socket) = try Self.connect(route, limit: limit)
        } catch {
            throw .notConnected(endpoint: url.endpointDescription, reason: error.reason)
        }
        socket.setTCPTimeouts(limit: timeout)
        try greet(RedisGreeting(url: url, options: options))
    }

    package var descriptor: Int32 { socket.descriptor }
    package var hasReply: Bool { !replies.isEmpty }

    /// Returns when the socket has taken all bytes.
    package func write(_ bytes: [UInt8]) throws(RedisError) {
        var output = RedisOutput()
        output.append(bytes)
        do throws(RedisSocket.Failure) {
            while true {
                _ = try output.write(to: socket, budget: .max)
                if output.isEmpty { return }
                try socket.wait(for: .write, until: .now.advanced(by: timeout))
            }
        } catch {
            throw .lost(endpoint: endpoint, reason: error.reason)
        }
    }

    /// Reads what has arrived, up to 1 MiB, without waiting.
    package func receive() throws(RedisError) {
        do throws(RedisSocket.Failure) {
            for _ in 0..<RedisConnection.budgetPerTurn / RedisSocket.readSize {
                let count = try socket.receive { reply in
                    replies.append(RedisValue(reply))
                    return true
                }
                if count > 0 { lastInput = .now }
                guard count == RedisSocket.readSize else { return }
            }
        } catch {
            throw error.isProtocolError
                ? .protocolError(endpoint: endpoint, reason: error.reason)
                : .lost(endpoint: endpoint, reason: error.reason)
        }
    }

    /// The next reply, if it has been received.
    package func takeReply() -> RedisValue? { replies.popFirst() }

    /// Waits for the next reply.
    package func nextReply() throws(RedisError) -> RedisValue {
        while true {
            if let reply = replies.popFirst() { return reply }
            guard socket.isReady(for: .read, until: .now.advanced(by: timeout)) else { throw timeoutError }
            try receive()
        }
    }

    /// Throws if the server has owed a reply since `start`, and has sent nothing for too long.
    package func checkSilence(since start: MonotonicTime) throws(RedisError) {
        guard hasTimedOut(since: start) else { return }
        // This thread may itself have been held up.
        try receive()
        if hasTimedOut(since: start) { throw timeoutError }
    }

    /// Whether the sentinels name another master. A former master accepts writes until they have reconfigured it.
    ///
    /// Reading this asks the sentinels, and blocks until they respond.
    package var isFormerMaster: Bool {
        guard case .sentinel(let sentinels) = url.endpoint else { return false }
        let attempt = Int.random(in: Self.sentinelAttempts)
        guard let master = try? sentinels.findMaster(attempt: attempt, limit: Self.sentinelTimeout) else {
            return false
        }
        return !master.contains(address)
    }

    private func hasTimedOut(since start: MonotonicTime) -> Bool {
        max(start, lastInput).advanced(by: timeout) <= .now
    }

    private var timeoutError: RedisError { .lost(endpoint: endpoint, reason: "no response for \(timeout.inSeconds) s") }

    /// Sends the login commands, and checks their replies.
    private func greet(_ greeting: RedisGreeting) throws(RedisError) {
        var loss: RedisError?
        do { try write(greeting.bytes) } catch { loss = error }
        for step in greeting.steps {
            // An error that the server sent before it closed the connection explains more than the loss does.
            var reply: RedisValue?
            do {
                reply = try nextReply()
            } catch {
                reply = takeReply()
                loss = error
            }
            guard let reply else { break }
            if let failure = greeting.failure(of: step, answer: reply) { throw failure }
        }

        if let loss { throw loginError(for: loss) }
    }

    /// Converts the loss of a connection during the login to a failure to connect.
    private func loginError(for error: RedisError) -> RedisError {
        guard case .lost(_, let reason) = error else { return error }
        let mayNeedTLS = url.tls == nil && !url.servers.isEmpty
        let advice = mayNeedTLS ? "; if the server uses TLS, use a rediss URL" : ""
        return .notConnected(endpoint: endpoint, reason: reason + advice)
    }

    /// Connects to the first of the route's addresses that works.
    private static func connect(
        _ route: RedisRoute,
        limit: Duration
    ) throws(LookupFailure) -> (RedisAddress, RedisSocket) {
        var reason = "the host has no address"
        for address in route.addresses {
            do throws(RedisSocket.Failure) {
                let socket = try RedisSocket(connectingTo: address, tls: route.tls)
                try waitUntilConnected(socket, deadline: .now.advanced(by: limit))
                return (address, socket)
            } catch {
                reason = error.reason
            }
        }
        throw LookupFailure(reason: reason)
    }

    /// Waits for the connection and for its TLS handshake, if it has one.
    private static func waitUntilConnected(_ socket: RedisSocket, deadline: MonotonicTime) throws(RedisSocket.Failure) {
        try socket.wait(for: .write, until: deadline)
        if let failure = socket.connectionFailure { throw failure }
        while try !socket.handshake() {
            guard socket.isReady(for: .read, until: deadline) else {
                let text = "the server accepted the connection, but the TLS handshake timed out"
                throw RedisSocket.Failure(TLSError(text, .noTLS))
            }
        }
    }
}
