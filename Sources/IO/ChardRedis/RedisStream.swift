import ChardIO
import DequeModule

/// One connection to a Redis server for a thread that may wait for it. It does not reconnect.
///
/// Commands can be pipelined, and replies are taken in order. After an error the stream must not be used again.
package final class RedisStream {
    /// Where the server is, for people.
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
            guard socket.isReady(for: .read, until: .now.advanced(by: timeout)) else { throw silence }
            try receive()
        }
    }

    /// Throws if the server has owed a reply since `start`, and has sent nothing for too long.
    package func checkSilence(since start: MonotonicTime) throws(RedisError) {
        guard max(start, lastInput).advanced(by: timeout) <= .now else { return }
        // This thread may itself have been held up.
        try receive()
        if max(start, lastInput).advanced(by: timeout) <= .now { throw silence }
    }

    /// Whether the sentinels name another master. A former master accepts writes until they have reconfigured it.
    package var isFormerMaster: Bool {
        guard case .sentinel(let sentinels) = url.endpoint,
            let found = try? sentinels.findMaster(attempt: .random(in: 0..<1000), limit: .milliseconds(600))
        else { return false }
        return !found.contains(address)
    }

    private var silence: RedisError { .lost(endpoint: endpoint, reason: "no response for \(timeout.inSeconds) s") }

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

        guard let loss else { return }
        guard case .lost(_, let reason) = loss else { throw loss }
        let advice = url.tls == nil && !url.servers.isEmpty ? "; if the server uses TLS, use a rediss URL" : ""
        throw .notConnected(endpoint: endpoint, reason: reason + advice)
    }

    private static func connect(
        _ route: RedisRoute,
        limit: Duration
    ) throws(LookupFailure) -> (RedisAddress, RedisSocket) {
        var reason = "the host has no address"
        for address in route.addresses {
            do throws(RedisSocket.Failure) {
                let socket = try RedisSocket(connectingTo: address, tls: route.tls)
                let end = MonotonicTime.now.advanced(by: limit)
                try socket.wait(for: .write, until: end)
                if let failure = socket.connectionFailure { throw failure }
                while try !socket.handshake() {
                    guard socket.isReady(for: .read, until: end) else {
                        let text = "the server accepted the connection, but the TLS handshake timed out"
                        throw RedisSocket.Failure(TLSError(text, .noTLS))
                    }
                }
                return (address, socket)
            } catch {
                reason = error.reason
            }
        }
        throw LookupFailure(reason: reason)
    }
}
