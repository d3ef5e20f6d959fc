import CChardReactor
import ChardIO
import Glibc

/// Asks the sentinels, as redis.io's "Guidelines for Redis clients with support for Redis Sentinel" says. Blocks, so
/// for a `Lookup`'s thread only.
extension RedisSentinels {
    /// For servers that hang up on whoever does without TLS.
    static let cureForReset = "; if it uses TLS, add ssl=true to the URL"

    /// The address of the master, by the first sentinel that knows it.
    ///
    /// - Parameters:
    ///   - attempt: Each begins with another sentinel: one that is cut off may go on naming a master of the past.
    ///   - limit: For all sentinels together.
    func findMaster(attempt: Int, limit: Duration) throws(LookupFailure) -> [RedisAddress] {
        let servers = ServerDirectory.shared.places(of: servers, .redis)
        let context = try RedisRoute.context(tls)
        var reasons: [String] = []
        for offset in servers.indices {
            let server = servers[(attempt + offset) % servers.count]
            do throws(LookupFailure) {
                return try masterAddresses(askedAt: server, context, until: .now.advanced(by: limit / servers.count))
            } catch {
                reasons.append("\(server): \(error.reason)")
            }
        }
        throw LookupFailure(reason: "no sentinel returned the master's address: \(reasons.joined(separator: "; "))")
    }

    private func masterAddresses(
        askedAt server: ServerAddress,
        _ context: TLSContext?,
        until end: MonotonicTime
    ) throws(LookupFailure) -> [RedisAddress] {
        var reason = ""
        for address in try RedisAddress.all(of: server) {
            let found: ServerAddress
            do throws(RedisSocket.Failure) {
                found = try master(askedAt: address, context, until: end)
            } catch {
                reason = error.reason
                continue
            }
            return try RedisAddress.all(of: found)
        }
        throw LookupFailure(reason: reason)
    }

    private func master(
        askedAt address: RedisAddress,
        _ context: TLSContext?,
        until end: MonotonicTime
    ) throws(RedisSocket.Failure) -> ServerAddress {
        let socket = try RedisSocket(connectingTo: address, tls: context)
        try socket.wait(for: .write, until: end)
        if let failure = socket.connectionFailure { throw failure }
        while try !socket.handshake() {
            // A new socket takes all that a handshake has to say.
            guard socket.isReady(for: .read, until: end) else {
                throw RedisSocket.Failure(
                    reason: "the TLS handshake timed out; if the sentinel does not use TLS, add sentinel_ssl=false"
                )
            }
        }
        var commands = [RedisCommand("SENTINEL", "GET-MASTER-ADDR-BY-NAME", master)]
        if let password {
            commands.insert(user.map { RedisCommand("AUTH", $0, password) } ?? RedisCommand("AUTH", password), at: 0)
        }
        var output = RedisOutput()
        output.append(commands.flatMap(\.bytes))
        // A new socket takes a few hundred bytes at once.
        _ = try output.write(to: socket, budget: .max)
        var answers: [RedisValue] = []
        while answers.count < commands.count {
            try socket.wait(for: .read, until: end)
            do throws(RedisSocket.Failure) {
                _ = try socket.receive { reply in
                    answers.append(RedisValue(reply))
                    return true
                }
            } catch {
                guard answers.isEmpty, context == nil else { throw error }
                throw RedisSocket.Failure(reason: error.reason + Self.cureForReset)
            }
        }
        return try read(answers)
    }

    private func read(_ answers: [RedisValue]) throws(RedisSocket.Failure) -> ServerAddress {
        if let error = answers.lazy.compactMap(\.firstError).first {
            let cure = error.isRefusal ? "; add ?sentinel_password= to the URL to authenticate" : ""
            throw RedisSocket.Failure(reason: "\(error)\(cure)")
        }
        guard let parts = answers.last?.array, parts.count == 2, let host = parts[0].text,
            let port = parts[1].text.flatMap({ Int($0) })
        else { throw RedisSocket.Failure(reason: "it does not monitor a master named \(master)") }
        return ServerAddress(host, port)
    }
}

extension RedisSocket {
    func wait(for events: ReactorEvents, until end: MonotonicTime) throws(Failure) {
        guard isReady(for: events, until: end) else { throw Failure(reason: "no response in time") }
    }

    /// Blocks until the socket is ready.
    ///
    /// - Returns: False when it was not in time.
    func isReady(for events: ReactorEvents, until end: MonotonicTime) -> Bool {
        var descriptors = [pollfd(fd: descriptor, events: events.poll, revents: 0)]
        return chard_poll(&descriptors, 1, max(0, end.nanoseconds(since: .now))) > 0
    }
}
