import ChardIO

extension RedisConnection {
    /// Starts a round of attempts: over all addresses that the host has now.
    func beginAttempt(now: MonotonicTime) {
        defer { attempts += 1 }
        let source = location.source(attempt: attempts, limit: options.connectTimeout)
        if case .known(let address) = source, tls == nil {
            untried = [address]
            return connectToNext(now: now)
        }
        phase = .locating(now.advanced(by: options.connectTimeout))
        lookup.start { [tls] () throws(LookupFailure) in try RedisRoute(from: source, tls) }
    }

    /// - Returns: Whether the look-up had finished.
    func takeAddresses(now: MonotonicTime) -> Bool {
        guard let result = lookup.take() else { return false }
        switch result {
        case .success(let route):
            untried = route.addresses
            tlsContext = route.tls
            connectToNext(now: now)
        case .failure(let failure):
            fail(.notConnected(endpoint: endpoint, reason: failure.reason), now: now)
        }
        return true
    }

    private func connectToNext(now: MonotonicTime) {
        guard !untried.isEmpty else { return }
        do throws(RedisSocket.Failure) {
            let socket = try RedisSocket(connectingTo: untried.removeFirst(), tls: tlsContext)
            phase = .connecting(socket, now.advanced(by: options.connectTimeout))
        } catch {
            failAddress(reason: error.reason, now: now)
        }
    }

    /// This address does not answer; the next one may.
    func failAddress(reason: String, now: MonotonicTime) {
        guard untried.isEmpty else { return connectToNext(now: now) }
        fail(.notConnected(endpoint: endpoint, reason: reason), now: now)
    }

    func finishConnecting(_ socket: RedisSocket, now: MonotonicTime) {
        if let failure = socket.connectionFailure { return failAddress(reason: failure.reason, now: now) }
        socket.setTCPTimeouts(limit: options.responseTimeout)
        phase = .handshaking(socket, now.advanced(by: options.connectTimeout))
        continueHandshake(now: now)
    }

    /// Goes on to the greeting when the server has agreed on TLS, or at once without TLS.
    func continueHandshake(now: MonotonicTime) {
        guard case .handshaking(let socket, _) = phase else { return }
        do throws(RedisSocket.Failure) {
            guard try socket.handshake() else { return }
        } catch {
            return fail(.notConnected(endpoint: endpoint, reason: error.reason), now: now)
        }
        greetingOutput.removeAll()
        greetingOutput.append(greeting.bytes)
        phase = .greeting(socket, answered: 0, now.advanced(by: options.connectTimeout))
        continueGreeting(now: now)
    }

    /// Writes what is left of the greeting and takes the answers that have come.
    func continueGreeting(now: MonotonicTime) {
        guard case .greeting(let socket, _, _) = phase else { return }
        var refusal: RedisError?
        do throws(RedisSocket.Failure) {
            let written = Result { () throws(RedisSocket.Failure) in
                try greetingOutput.write(to: socket, budget: Self.budgetPerTurn)
            }
            _ = try socket.receive { reply in
                refusal = takeGreetingAnswer(RedisValue(reply))
                return refusal == nil
            }
            _ = try written.get()
        } catch {
            // What the server said before it hung up (too many clients, protected mode, no certificate) says more than
            // that it did.
            refusal = refusal ?? .notConnected(endpoint: endpoint, reason: error.reason + cure)
        }
        if let refusal { return fail(refusal, now: now) }
        guard case .greeting(_, greeting.steps.count, _) = phase else { return }
        becomeReady(socket, now: now)
    }

    /// A server that wants TLS hangs up on whoever does without.
    private var cure: String {
        guard case .greeting(_, answered: 0, _) = phase, tls == nil else { return "" }
        return switch location {
        case .unix: ""
        case .configured, .exactly: "; if the server uses TLS, use a rediss URL"
        case .master: RedisSentinels.cureForReset
        }
    }

    private func takeGreetingAnswer(_ answer: RedisValue) -> RedisError? {
        guard case .greeting(let socket, let answered, let limit) = phase, answered < greeting.steps.count else {
            return .protocolError(endpoint: endpoint, reason: "received more replies than commands")
        }
        phase = .greeting(socket, answered: answered + 1, limit)
        return greeting.failure(of: greeting.steps[answered], answer: answer)
    }

    private func becomeReady(_ socket: RedisSocket, now: MonotonicTime) {
        phase = .ready(socket, since: now)
        untried = []
        lastProgress = now
        replicaCount = 0
        nextReplicaCount = .distantFuture
        if watchesReplicas { askForReplica() }
        change(to: .ready)
        flush()
    }

    /// The connection, or the attempt to get one, has failed: closes it, plans the next attempt, tells the owner.
    func fail(_ error: RedisError, now: MonotonicTime) {
        var wasReady = false
        if case .ready(_, let since) = phase {
            wasReady = true
            // A server that lets us in only to throw us out again, unserved, must not be hammered.
            if now.nanoseconds(since: since) > 2_000_000_000 { backoff.reset() }
        }
        let pause: Int64
        if case .authenticationRefused = error { pause = backoff.nextLongest() } else { pause = backoff.next() }
        phase = .waiting(now.advanced(byNanoseconds: pause))
        endings += 1
        untried = []
        if wasReady {
            let lost = takeUnanswered()
            change(to: .down(error))
            report(lost)
        } else {
            change(to: .down(error))
        }
    }
}
