import ChardIO
import DequeModule
internal import Logging
import Synchronization

/// The publisher's side on its reactor: sends, matches confirms and returns, and sends again after a reconnect.
final class AMQPPublisherLoop: ReactorSource, AMQPSessionDelegate {
    struct Publish: Sendable {
        var message: BrokerMessage
        var deadline: MonotonicTime
        /// Whether it was sent over a connection before this one.
        var isRepeated = false
        /// Whether the broker has refused one of several messages that it was among. It is then sent on its own.
        var isSuspect = false
        /// Called once, on the reactor's thread; nil when the broker has confirmed.
        var done: @Sendable (AMQPError?) -> Void
    }

    struct Call: Sendable {
        var deadline: MonotonicTime
        /// Whether it may go to the spare connection, because it needs nothing of this one.
        var mayUseSpare: Bool
        /// Makes the call and returns what tells the caller; throws only when the connection is to be given up.
        var make: @Sendable (AMQPConnection, UInt16) throws(AMQPError) -> @Sendable () -> Void
        var fail: @Sendable (AMQPError) -> Void

        init(
            deadline: MonotonicTime,
            mayUseSpare: Bool,
            make: @escaping @Sendable (AMQPConnection, UInt16) throws(AMQPError) -> @Sendable () -> Void,
            fail: @escaping @Sendable (AMQPError) -> Void
        ) {
            self.deadline = deadline
            self.mayUseSpare = mayUseSpare
            self.make = make
            self.fail = fail
        }
    }

    enum Request: Sendable {
        case publish(Publish)
        case perform(Call)

        var deadline: MonotonicTime {
            switch self {
            case .publish(let publish): publish.deadline
            case .perform(let call): call.deadline
            }
        }

        var isCall: Bool {
            if case .perform = self { true } else { false }
        }

        func fail(_ error: AMQPError) {
            switch self {
            case .publish(let publish): publish.done(error)
            case .perform(let call): call.fail(error)
            }
        }
    }

    private struct InFlight {
        var publish: Publish
        /// When another broker is tried.
        var patienceEnds: MonotonicTime
        var returned: AMQPError?
        /// Whether its sender has had an outcome, which may be a timeout.
        var isSettled = false
        /// Whether the broker has accepted or rejected it.
        var isConfirmed = false
    }

    static let stopped = AMQPError(.invalid, attempt: "publishing", reason: "the publisher was stopped")
        .affectingAllMessages
    /// A call may also use the next number.
    private static let callChannel: UInt16 = 2
    private static let window = 10_000
    /// Bytes that are sent at once.
    private static let together = 65_536
    /// After this many bytes, the connection is read. A blocked connection takes only as much as its buffers hold.
    private static let bytesPerTurn = 262_144
    private static let deadlineCheck: Int64 = 100_000_000

    private let session: AMQPSession
    private let writeWatch = AMQPWriteWatch()
    private let logger: Logger
    private let inbox: AMQPPublisher.SharedInbox
    private let marked: @Sendable ([UInt8]) -> [UInt8]
    private let passToSpare: (Call) -> Void
    private var channel = AMQPConfirmChannel(numbers: (1, 4))
    private var waiting: Deque<Request> = []
    private var inFlight: Deque<InFlight> = []
    private var exchanges = KnownExchanges()
    private var taken = TakenMessages()
    private var overdue = OverduePublishes()
    /// Whether the last of `inFlight` went alone, as the broker may refuse it.
    private var isTrying = false
    /// The delivery tag of the first of `inFlight`; tags count from 1 on each channel (AMQP 0-9-1, confirm extension).
    private var firstTag: UInt64 = 1
    /// That of the last one that came back. The broker returns messages in the order in which it got them.
    private var returnedTag: UInt64 = 0
    private var isBlocked: String?
    /// Whether the last turn has stopped sending at `bytesPerTurn`.
    private var hasMoreToSend = false
    /// Whether the last connection has stopped taking data, which an alarm may have caused.
    private var hasStalled = false
    private var lastError: AMQPError?
    private var nextDeadlineCheck = MonotonicTime(nanoseconds: 0)

    init(
        _ session: AMQPSession,
        inbox: AMQPPublisher.SharedInbox,
        marked: @escaping @Sendable ([UInt8]) -> [UInt8],
        logger: Logger,
        passToSpare: @escaping (Call) -> Void
    ) {
        self.session = session
        self.passToSpare = passToSpare
        self.marked = marked
        self.logger = logger
        self.inbox = inbox
        session.delegate = self
    }

    var interest: ReactorInterest? { session.interest }

    func turn(now: MonotonicTime, ready: ReactorEvents) -> MonotonicTime {
        let requests = inbox.requests.withLock { queue in
            defer { queue.removeAll() }
            return queue
        }
        waiting.append(contentsOf: isBlocked == nil ? requests : requests.filter { !endsWhileBlocked($0) })
        // The broker may be back while the backoff still runs. Publishes keep it, since a whole fleet sends them.
        if session.connection == nil, requests.contains(where: \.isCall) { session.hurry() }
        var deadline = MonotonicTime.distantFuture
        // The connection is made on demand: a process that never publishes holds none.
        if session.connection != nil || !waiting.isEmpty || !inFlight.isEmpty {
            deadline = session.turn(now: now, ready: ready)
        }
        hasMoreToSend = false
        if let connection = session.connection { send(on: connection) }
        // A call may have read confirms.
        return min(hasMoreToSend || session.connection?.hasInput == true ? now : deadline, dropOverdue(now))
    }

    func shutDown() {
        session.close()
        let rest = inbox.requests.withLock { queue in
            defer { queue.removeAll() }
            return queue
        }
        for request in waiting { request.fail(Self.stopped) }
        for request in rest { request.fail(Self.stopped) }
        for publish in inFlight where !publish.isSettled { publish.publish.done(Self.stopped) }
        waiting = []
        inFlight = []
    }

    // MARK: Sending

    private func send(on connection: AMQPConnection) {
        do throws(AMQPError) {
            try sendWaiting(on: connection)
            try connection.flushPublishes()
        } catch {
            hasStalled = error.code == .timedOut
            session.lose(error)
        }
    }

    /// Sends a small message that no queue receives before any other. The broker's notice of an alarm is not read while
    /// a message that exceeds the socket's buffers is being written, so every attempt with that one would stall.
    private func probeForAlarm() {
        var probe = BrokerMessage(exchange: "", routingKey: "chard.nowhere", mandatory: false, properties: [], body: [0])
        probe.waitsForRoom = false
        let deadline = MonotonicTime.now.advanced(by: session.options.answerTimeout)
        waiting.prepend(.publish(Publish(message: probe, deadline: deadline) { _ in }))
    }

    private func sendWaiting(on connection: AMQPConnection) throws(AMQPError) {
        var sentBytes = 0
        while let next = waiting.first {
            hasMoreToSend = sentBytes >= Self.bytesPerTurn
            if hasMoreToSend { return }
            switch next {
            case .publish(let publish):
                if joinsEarlierAttempt(publish) {
                    waiting.removeFirst()
                    continue
                }
                guard isBlocked == nil, inFlight.count < Self.window, mayGo(publish) else { return }
                if channel.needsReplacement {
                    // Closing the channel would lose the outstanding confirms.
                    guard inFlight.allSatisfy(\.isSettled) else { return }
                    try connection.flushPublishes()
                    try channel.replace(on: connection)
                    restartTags()
                }
                let exchange = publish.message.exchange
                let refusal = try exchanges.refusal(of: exchange, on: connection, channel: Self.callChannel)
                waiting.removeFirst()
                if let refusal { publish.done(refusal) } else { try send(publish, on: connection) }
                sentBytes += publish.message.properties.count + publish.message.body.count
            case .perform(let call) where call.mayUseSpare && !inFlight.isEmpty:
                waiting.removeFirst()
                passToSpare(call)
            case .perform(let call):
                waiting.removeFirst()
                try connection.flushPublishes()
                try perform(call, on: connection)
            }
        }
    }

    /// Ends or passes on a request that must not wait for the end of an alarm. Returns false for any other.
    private func endsWhileBlocked(_ request: Request) -> Bool {
        switch request {
        case .publish(let publish) where !publish.message.waitsForRoom:
            if joinsEarlierAttempt(publish) { return true }
            var error = overdueError()
            error.wasNotSent = !publish.isRepeated
            publish.done(error)
        case .perform(let call) where call.mayUseSpare: passToSpare(call)
        case .publish, .perform: return false
        }
        return true
    }

    /// Fails a message that was sent. The broker may still confirm it, and another attempt then shares that outcome.
    private func failUnconfirmed(at index: Int) {
        inFlight[index].isSettled = true
        overdue.add(inFlight[index].publish.message, tag: firstTag + UInt64(index))
        inFlight[index].publish.done(overdueError())
    }

    private func joinsEarlierAttempt(_ publish: Publish) -> Bool {
        switch overdue.take(publish.message) {
        case .confirmed?: publish.done(nil)
        case .unconfirmed(let tag)? where tag >= firstTag:
            let index = Int(tag - firstTag)
            (inFlight[index].publish.deadline, inFlight[index].publish.done) = (publish.deadline, publish.done)
            inFlight[index].isSettled = false
        case .unconfirmed?, nil: return false
        }
        return true
    }

    private func mayGo(_ publish: Publish) -> Bool {
        let isAlone = inFlight.last?.isSettled ?? true
        return isAlone || !isTrying && !publish.isSuspect && taken.includes(publish.message)
    }

    private func send(_ publish: Publish, on connection: AMQPConnection) throws(AMQPError) {
        let message = publish.message
        isTrying = publish.isSuspect || !taken.includes(message)
        // Only once for each message, for it may have arrived all the same.
        let end = publish.isRepeated ? .distantFuture : MonotonicTime.now.advanced(by: session.options.confirmPatience)
        inFlight.append(InFlight(publish: publish, patienceEnds: end))
        if connection.note(message, channel: channel.number, until: publish.deadline) {
            if connection.publishes.bytes.count >= Self.together { try connection.flushPublishes() }
            return
        }
        try connection.flushPublishes()
        // The watch must not get a descriptor that is closed.
        if let reason = connection.closeReason { throw reason }
        do throws(AMQPError) {
            try writeWatch.during(connection.descriptor, until: publish.deadline) { () throws(AMQPError) in
                try connection.publish(
                    exchange: message.exchange,
                    routingKey: message.routingKey,
                    mandatory: message.mandatory,
                    properties: message.properties,
                    body: message.body,
                    channel: channel.number
                )
            }
        } catch {
            guard case .invalid = error.code else {
                throw writeWatch.hasEnded ? .unwritten(bytes: message.body.count) : error
            }
            inFlight.removeLast()
            publish.done(error)
        }
    }

    private func perform(_ call: Call, on connection: AMQPConnection) throws(AMQPError) {
        do throws(AMQPError) {
            try connection.openChannel(Self.callChannel)
            let tell = try call.make(connection, Self.callChannel)
            connection.closeChannel(Self.callChannel)
            tell()
        } catch {
            call.fail(error)
            throw error
        }
    }

    private func dropOverdue(_ now: MonotonicTime) -> MonotonicTime {
        guard !waiting.isEmpty || !inFlight.isEmpty else { return .distantFuture }
        guard now >= nextDeadlineCheck else { return nextDeadlineCheck }
        nextDeadlineCheck = now.advanced(byNanoseconds: Self.deadlineCheck)
        waiting.removeAll { request in
            guard request.deadline <= now else { return false }
            request.fail(overdueError())
            return true
        }
        for index in inFlight.indices where !inFlight[index].isSettled && inFlight[index].publish.deadline <= now {
            failUnconfirmed(at: index)
        }
        changeSilentBroker(now)
        return nextDeadlineCheck
    }

    /// A node that hangs, or has lost sight of the queue's leader, may answer heartbeats or keep its socket open for long
    /// and yet confirm nothing. What it was sent goes to the next one.
    private func changeSilentBroker(_ now: MonotonicTime) {
        guard isBlocked == nil, inFlight.contains(where: { !$0.isSettled && $0.patienceEnds <= now }) else { return }
        session.lose(
            AMQPError(
                .timedOut,
                attempt: "publishing",
                reason: "no confirm for \(session.options.confirmPatience); reconnecting and publishing again"
            )
        )
    }

    private func overdueError() -> AMQPError {
        if let isBlocked {
            return AMQPError(
                .blocked,
                attempt: "publishing",
                reason: "the broker has blocked publishers (\(isBlocked)); free memory or disk space on it"
            )
        }
        if session.connection == nil, let lastError { return lastError }
        return AMQPError(.timedOut, attempt: "publishing", reason: "the broker did not confirm in time")
    }

    // MARK: Session

    func sessionDidConnect(_ connection: AMQPConnection) throws(AMQPError) {
        try channel.open(on: connection)
        exchanges.forget()
        sendAgain()
        if exchange(&hasStalled, with: false) { probeForAlarm() }
        isBlocked = nil
        lastError = nil
    }

    /// Puts what was not confirmed in front of what waits; the tags begin at 1 again.
    private func sendAgain() {
        let now = MonotonicTime.now
        // A large one would hold up all others once more.
        for flight in inFlight where !flight.isSettled && flight.publish.deadline <= now {
            flight.publish.done(overdueError())
        }
        let unconfirmed = inFlight.filter { !$0.isSettled && $0.publish.deadline > now }.map { flight in
            var publish = flight.publish
            if !publish.isRepeated { publish.message.properties = marked(publish.message.properties) }
            publish.isRepeated = true
            return Request.publish(publish)
        }
        restartTags()
        taken = TakenMessages()
        waiting.insert(contentsOf: unconfirmed, at: 0)
    }

    private func restartTags() {
        inFlight = []
        overdue.forgetUnconfirmed()
        firstTag = 1
        returnedTag = 0
    }

    func session(_ connection: AMQPConnection, received batch: DeliveryBatch) {}

    func session(_ connection: AMQPConnection, received event: AMQPEvent) throws(AMQPError) {
        switch event {
        case .confirmed(channel.number, let tag, let multiple):
            settle(tag, multiple: multiple, error: nil)
        case .nacked(channel.number, let tag, let multiple):
            channel.noteNack()
            let error = AMQPError(.nacked, attempt: "publishing", reason: "the broker rejected the message (nack)")
            settle(tag, multiple: multiple, error: error)
        case .returned(let message) where message.channel == channel.number:
            noteReturn(message)
        case .blocked(let reason):
            isBlocked = reason
            inbox.setBlocked(true)
            logger.warning("the broker has blocked publishing: \(reason); messages will wait until it is unblocked")
            for index in inFlight.indices where !inFlight[index].isSettled {
                if !inFlight[index].publish.message.waitsForRoom { failUnconfirmed(at: index) }
            }
            waiting = Deque(exchange(&waiting, with: []).filter { !endsWhileBlocked($0) })
        case .unblocked:
            isBlocked = nil
            inbox.setBlocked(false)
            // The broker could not confirm during the alarm. Sending its messages again would double them.
            let end = MonotonicTime.now.advanced(by: session.options.confirmPatience)
            for index in inFlight.indices where inFlight[index].patienceEnds < end {
                inFlight[index].patienceEnds = end
            }
            logger.info("the broker has unblocked publishing")
        case .channelClosed(channel.number, let error):
            try reopen(connection, after: error)
        case .confirmed, .nacked, .returned, .channelClosed, .consumerCancelled, .consumerEnded, .queueStatus,
            .gotNothing, .pong:
            break
        }
    }

    func sessionDidLose(_ error: AMQPError) {
        lastError = error
        isBlocked = nil
        inbox.setBlocked(false)
    }

    func sessionCannotConnect(_ error: AMQPError) {
        lastError = error
        guard case .accessRefused = error.code else { return }
        for request in waiting { request.fail(error) }
        waiting = []
    }

    private func settle(_ tag: UInt64, multiple: Bool, error: AMQPError?) {
        guard tag >= firstTag, tag - firstTag < UInt64(inFlight.count) else { return }
        let last = Int(tag - firstTag)
        if isTrying, error == nil, last == inFlight.count - 1 { taken.insert(inFlight[last].publish.message) }
        for index in (multiple ? 0 : last)...last {
            let failure = error ?? inFlight[index].returned
            overdue.settle(firstTag + UInt64(index), isAccepted: failure == nil)
            inFlight[index].isConfirmed = true
            guard !inFlight[index].isSettled else { continue }
            inFlight[index].isSettled = true
            inFlight[index].publish.done(failure)
        }
        while let first = inFlight.first, first.isConfirmed {
            inFlight.removeFirst()
            firstTag += 1
        }
    }

    /// A returned message names no delivery tag; its exchange, key and properties tell it apart. Its confirm follows.
    private func noteReturn(_ message: AMQPReturn) {
        func matches(_ flight: InFlight) -> Bool {
            !flight.isConfirmed && flight.returned == nil && flight.publish.message.mandatory
                && flight.publish.message.exchange == message.exchange
                && flight.publish.message.routingKey == message.routingKey
        }
        func index(in flights: Deque<InFlight>.SubSequence) -> Int? {
            flights.firstIndex {
                matches($0) && ReturnedProperties.match($0.publish.message.properties, message.properties)
            }
                ?? flights.firstIndex(where: matches)
        }
        let next = returnedTag < firstTag ? 0 : Int(returnedTag - firstTag) + 1
        guard let index = index(in: inFlight[next...]) ?? index(in: inFlight[...]) else { return }
        returnedTag = firstTag + UInt64(index)
        let place =
            message.exchange.isEmpty
            ? "queue \"\(message.routingKey)\"" : "exchange \"\(message.exchange)\" with key \"\(message.routingKey)\""
        inFlight[index].returned = AMQPError(
            .unroutable,
            attempt: "publishing to \(place)",
            reason:
                """
                the message was not routed to any queue (\(message.replyCode) \(message.replyText)); declare the \
                queue or its binding
                """
        )
    }

    /// The bytes of the body that the broker finds too large, as its refusal names them: "message size 17825871 is larger than
    /// configured max size 16777216" (`rabbit_channel.erl`).
    private static func refusedSize(_ error: AMQPError) -> Int? {
        guard let start = error.reason.firstRange(of: "message size ") else { return nil }
        return Int(error.reason[start.upperBound...].prefix { $0.isNumber })
    }

    /// The broker closes the channel for a publish that it cannot even try, e.g. of too large a message.
    private func reopen(_ connection: AMQPConnection, after error: AMQPError) throws(AMQPError) {
        let tooLarge = Self.refusedSize(error)
        let culprits = inFlight.indices.filter { index in
            let message = inFlight[index].publish.message
            if let tooLarge { return message.body.count == tooLarge }
            return !message.exchange.isEmpty && error.reason.contains("'\(message.exchange)'")
        }
        exchanges.forget()
        let suspects = (culprits.isEmpty ? Array(inFlight.indices) : culprits).filter { !inFlight[$0].isSettled }
        for index in suspects {
            guard suspects.count == 1 || !culprits.isEmpty else {
                inFlight[index].publish.isSuspect = true
                continue
            }
            inFlight[index].isSettled = true
            inFlight[index].publish.done(error)
        }
        try channel.open(on: connection)
        sendAgain()
    }
}
