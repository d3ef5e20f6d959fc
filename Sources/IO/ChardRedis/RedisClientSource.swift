import ChardIO

/// The part of a `RedisClient` that lives on the reactor's thread.
final class RedisClientSource: ReactorSource {
    private let link: any RedisLink
    private let inbox: RedisInbox<RedisCall>
    private let onStateChange: (@Sendable (RedisConnectionState) -> Void)?
    private let onDenial: RedisDenialHandler?
    /// Calls that wait for a connection, in order.
    private var waiting: [RedisCall] = []
    /// Calls that the link has.
    private var sent = RedisSentCalls()
    /// Unsent calls of a broken connection, while its losses are being reported.
    private var returned: [RedisCall] = []
    private var deadlines = RedisDeadlines()
    private var isClosed = false
    /// A link connects when it gets its first turn.
    private var isStarted: Bool

    init(url: RedisURL, options: RedisClientOptions, inbox: RedisInbox<RedisCall>, waker: Waker) {
        link = url.link(options: options.connection, waker: waker)
        isStarted = !options.connectsOnFirstCall
        self.inbox = inbox
        onStateChange = options.onStateChange
        onDenial = options.onDenial
        link.handler = { [unowned self] in take($0) }
        link.onStateChange = { [unowned self] in stateChanged(to: $0) }
        inbox.attach(waker)
    }

    var interest: ReactorInterest? { link.interest }
    var moreInterests: [ReactorInterest] { link.moreInterests }

    func turn(now: MonotonicTime, ready: ReactorEvents) -> MonotonicTime {
        let (calls, isClosed) = inbox.take()
        for call in calls { accept(call) }
        isStarted = isStarted || !calls.isEmpty
        let deadline = isStarted ? link.turn(now: now, ready: ready) : .distantFuture
        sendWaiting()
        expire(now: now)
        inbox.setHeld(waiting.count + sent.count)
        if isClosed, !self.isClosed { shutDown() }
        return min(deadline, deadlines.next)
    }

    func shutDown() {
        isClosed = true
        inbox.close()
        link.shutDown()
        let (calls, _) = inbox.take()
        for call in waiting + calls { call.waiter.finish(.failure(.closed)) }
        waiting = []
    }

    private func accept(_ call: RedisCall) {
        guard !failIfItCannotWait(call) else { return }
        waiting.append(call)
        deadlines.add(call.waiter)
    }

    /// Returns whether it has ended the call.
    private func failIfItCannotWait(_ call: RedisCall) -> Bool {
        guard case .down(let reason) = link.state, let error = connectionError else { return false }
        var mayWait = !call.hasFallback
        if case .authenticationRefused = reason { mayWait = false }
        if !mayWait { call.waiter.finish(.failure(error)) }
        return !mayWait
    }

    private func sendWaiting() {
        guard link.isReady, !waiting.isEmpty else { return }
        for call in waiting where !call.waiter.isFinished {
            let token = sent.append(call)
            link.append(call.bytes, replies: call.replies, token: token, wantValues: true, waiter: call.waiter)
        }
        waiting.removeAll(keepingCapacity: waiting.count <= 1_024)
        link.flush()
    }

    private func take(_ reply: RedisBatchReply) {
        guard let call = sent.remove(reply.token) else { return }
        switch reply.outcome {
        case .answered:
            call.waiter.finish(.success(reply.errors.isEmpty ? reply.values : explainDenials(in: reply, to: call)))
        case .lost(written: false) where !isClosed && !call.waiter.isFinished:
            // The server has not seen it: it goes out again, in its old order, before the calls that came later.
            returned.append(call)
            if sent.isEmpty { takeBackReturned() }
        case .lost:
            call.waiter.finish(.failure(isClosed ? .closed : lossError))
            if sent.isEmpty { takeBackReturned() }
        }
    }

    private func explainDenials(in reply: RedisBatchReply, to call: RedisCall) -> [RedisValue] {
        let failures = reply.errors.filter { RedisDenial.isDenial($0.error) }
        guard !failures.isEmpty else { return reply.values }
        let commands = RESPReader.commands(in: call.bytes)
        var values = reply.values
        for failure in failures where failure.index < min(commands.count, values.count) {
            let denial = RedisDenial(failure.error, command: commands[failure.index])
            if case .error = values[failure.index] { values[failure.index] = .error(denial.error.description) }
            if denial.hasKeys { onDenial?(.server(denial.error)) }
        }
        return values
    }

    private func takeBackReturned() {
        guard !returned.isEmpty else { return }
        waiting.insert(contentsOf: returned.filter { !failIfItCannotWait($0) }, at: 0)
        returned = []
    }

    private var lossError: RedisError {
        switch link.state {
        case .down(let error): error
        case .starting, .ready: .lost(endpoint: link.endpoint, reason: "the connection was interrupted")
        }
    }

    private func stateChanged(to state: RedisConnectionState) {
        waiting.removeAll(where: failIfItCannotWait)
        onStateChange?(state)
    }

    private func expire(now: MonotonicTime) {
        guard deadlines.isDue(now) else { return }
        waiting.removeAll { isOver($0, now: now, wasSent: false) }
        // A call that was sent keeps its place: its replies still come.
        for call in sent.all { _ = isOver(call, now: now, wasSent: true) }
    }

    private func isOver(_ call: RedisCall, now: MonotonicTime, wasSent: Bool) -> Bool {
        if call.waiter.isFinished { return true }
        guard call.waiter.deadline <= now else {
            deadlines.add(call.waiter, after: now)
            return false
        }
        call.waiter.finish(.failure(wasSent ? timedOut(call) : connectionError ?? timedOut(call)))
        return true
    }

    private func timedOut(_ call: RedisCall) -> RedisError {
        .timedOut(endpoint: link.endpoint, command: call.name, after: call.waiter.limit)
    }

    /// Why there is no connection; `nil` when there is one.
    private var connectionError: RedisError? {
        switch link.state {
        case .ready: nil
        case .starting: .notConnected(endpoint: link.endpoint, reason: "still connecting")
        case .down(.lost(let endpoint, let reason)): .notConnected(endpoint: endpoint, reason: reason)
        case .down(let error): error
        }
    }
}
