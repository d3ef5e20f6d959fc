import CeleryProtocol
import ChardIO
import ChardRedis
import DequeModule
import Logging

/// The state of a session on Redis: its channels, its lease, and what it has yet to send.
///
/// Commands go out in *rounds*. A round is one pipeline, and the next starts when all its replies are in. Whatever piles up
/// meanwhile shares one script call. Calls that wait for a reply first let the rounds finish.
final class RedisSessionConnection: BrokerConnection {
    enum LeaseState {
        case held
        /// Redis has not found it: other workers have ended it, or the server has lost its data.
        case missing
        case restoring
    }

    let broker: RedisBroker
    let name: String
    let logger: Logger
    private let waker: Waker
    private(set) var url: BrokerURL
    /// Nil after a failure, until the session resumes.
    private(set) var publisher: RedisPublisher?
    /// Opened when it is first needed.
    var listener: RedisListener?
    /// The reason for the loss of the sockets, until the session takes it.
    var failure: BrokerError?

    var lease = RedisLease()
    var hasLease = false
    var leaseState = LeaseState.held
    /// Nil until it consumes a queue.
    var keeper: RedisLeaseKeeper?
    private(set) var owned: Set<RedisLease.Property> = []
    /// Whether the delegate has set the connection up.
    var isEstablished = false
    /// Whether it has been prepared for a worker, which flushes in every turn.
    var isWorker = false
    var runHolder: RunHolder?
    /// Whether it has consumed messages that need an acknowledgement, and its lease has not ended.
    var keepsDeliveries = false

    var channels: [UInt16: RedisChannel] = [:]
    var consumers: [RedisConsumer] = []
    /// Single fetches, until they are sent.
    var singleFetches: [RedisConsumer] = []
    let sharedWindow: RedisWindow
    var prepared: [String: QueueSettings] = [:]
    var partitions: [QueueSettings] = []
    var subscribers: [FanoutSubscriber] = []
    var confirmCount: UInt64 = 0

    /// The fetched messages, by their serial numbers.
    var copies: [Int: Copy] = [:]
    /// The deliveries whose tasks start when Redis has their acknowledgement, by their serial numbers.
    var starts: [Int: Start] = [:]
    /// The serial numbers of the starts that Redis has confirmed, until the delegate is notified.
    var confirmedStarts: [Int] = []
    /// Starts that nobody waits for any more. They are requeued when the lease holds them again.
    var requeuedAfterOperations: [Int] = []

    /// The acknowledgements and requeues for the next round.
    var settlements = Settlements()
    /// Calls that may be repeated. They are sent after the settlements and before the next fetch.
    var operations: [ScriptCall] = []
    /// They are called when Redis has the settlements and operations that came before them.
    var waiters: [@Sendable () -> Void] = []
    /// Plain commands for the next round. They are not repeated after a failure.
    var commands: [(RedisCommand, Completion)] = []
    /// The replies that are due, and since when.
    var round: Deque<Step> = []
    var roundStart = MonotonicTime(nanoseconds: 0)
    var upkeep: Upkeep

    var reader = KombuReader()
    /// What the delegate gets next.
    var bytes: [UInt8] = []
    var deliveries: [BrokerDelivery] = []
    private var events: [BrokerEvent] = []

    init(_ link: RedisBrokerLink, name: String, logger: Logger, waker: Waker) {
        broker = link.broker
        url = link.url
        publisher = RedisPublisher(link)
        self.name = name
        self.logger = logger
        self.waker = waker
        upkeep = Upkeep(link.broker)
        sharedWindow = RedisWindow(keepsKombuOrder: link.broker.configuration.python?.keepsKombuOrder == true)
    }

    var link: RedisBrokerLink? { publisher?.link }
    var isInterrupted: Bool { publisher == nil }
    var isResumable: Bool { isEstablished && keepsDeliveries }
    var server: String { queues.brokerVersion }
    var heartbeat: Int { 0 }
    var hasInput: Bool {
        !deliveries.isEmpty || !events.isEmpty || !confirmedStarts.isEmpty || failure != nil
            || listener?.hasInput == true
    }

    // MARK: Channels

    func openChannel(_ channel: UInt16) {
        closeChannel(channel)
        channels[channel] = RedisChannel(channel)
    }

    func closeChannel(_ number: UInt16) {
        guard let channel = channels.removeValue(forKey: number) else { return }
        channel.settle(through: .max) { settlements.front.append($0.serial) }
        singleFetches.removeAll { $0.channel === channel }
        for case .settle(_, let fetches) in round {
            for fetch in fetches where !fetch.consumer.isCancelled && fetch.consumer.channel === channel {
                fetch.consumer.isCancelled = true
            }
        }
        deliveries.removeAll { $0.channel == number }
        for consumer in consumers where consumer.channel === channel { cancel(consumer) }
        for property in channel.properties { operations.append(disown(property)) }
        subscribers.removeAll { $0.channel === channel }
        try? updateListener()
        wake()
    }

    /// An error that does not end the connection closes the channel.
    func onChannel(_ number: UInt16, _ body: (RedisChannel) throws(BrokerError) -> Void) throws(BrokerError) {
        guard let channel = channels[number] else {
            throw BrokerError(kind: .refused, attempt: "using channel \(number)", reason: "it is closed")
        }
        do throws(BrokerError) {
            try body(channel)
        } catch {
            if !error.endsConnection { closeChannel(number) }
            throw error
        }
    }

    // MARK: Calls that wait

    func withQueues<Value>(_ body: (any QueueAccess) throws(BrokerError) -> Value) throws(BrokerError) -> Value {
        try failingConnectionOnError { () throws(BrokerError) in try body(queues) }
    }

    var queues: RedisQueues {
        RedisQueues(broker, publisher: settledPublisher) { [self] (call, attempt) throws(BrokerError) in
            _ = try write(call, attempt)
        }
    }

    /// The publisher, after Redis has replied to everything that came before.
    func settledPublisher() throws(BrokerError) -> RedisPublisher {
        finishRounds()
        guard let publisher else { throw notConnected }
        return publisher
    }

    var notConnected: BrokerError {
        failure ?? BrokerError(kind: .unavailable, attempt: "talking to \(url)", reason: "not connected")
    }

    /// Makes a call that may be repeated. Nil if it has to wait for the end of an interruption.
    func write(_ call: ScriptCall, _ attempt: String) throws(BrokerError) -> RedisValue? {
        do throws(BrokerError) {
            return try failingConnectionOnError { () throws(BrokerError) in
                try settledPublisher().link.call(call, attempt)
            }
        } catch  where error.endsConnection && isResumable {
            operations.append(call)
            return nil
        }
    }

    /// Drops the sockets if `body` fails in a way that ends them.
    func failingConnectionOnError<Value>(_ body: () throws(BrokerError) -> Value) throws(BrokerError) -> Value {
        do throws(BrokerError) {
            return try body()
        } catch {
            if error.endsConnection { fail(error) }
            throw error
        }
    }

    // MARK: The lease

    func acquireCall(_ property: RedisLease.Property) -> ScriptCall {
        ScriptCall(broker.scripts.acquireProperty, lease.id, property.entry)
    }

    /// Forgets a property, and returns the call that releases it in Redis.
    func disown(_ property: RedisLease.Property) -> ScriptCall {
        owned.remove(property)
        return ScriptCall(broker.scripts.dropProperty, lease.id, property.entry)
    }

    /// Gives the lease a property, and begins the lease if needed. Returns false if another session has the property.
    @discardableResult
    func acquire(_ property: RedisLease.Property) throws(BrokerError) -> Bool {
        if !hasLease { try beginLease() }
        guard let reply = try write(acquireCall(property), "registering with the broker") else {
            // The session is interrupted, and sends the call when it resumes.
            owned.insert(property)
            return true
        }

        let isOwnedByAnother = reply.integer == 0
        guard !isOwnedByAnother else { return false }
        owned.insert(property)
        if reply.isNull, let link {
            leaseState = .missing
            try failingConnectionOnError { () throws(BrokerError) in try recoverLease(on: link) }
        }
        return true
    }

    private func beginLease() throws(BrokerError) {
        // Others wake the lease's owner from now on, and take silence for its end.
        try openListener()
        _ = try write(ScriptCall(broker.scripts.beginLease, lease.id), "registering with the broker")
        hasLease = true
        upkeep.next = .now
    }

    /// Another worker has returned this one's messages, so their deliveries cannot be settled any more.
    func endLease() -> BrokerError {
        keepsDeliveries = false
        fail(.leaseEnded)
        return .leaseEnded
    }

    // MARK: Sockets

    /// Drops the sockets. Whatever has had no reply is sent again if the session resumes.
    func fail(_ error: BrokerError) {
        guard publisher != nil else { return }
        publisher = nil
        listener = nil
        failure = error
        singleFetches = []

        var unconfirmed: [ScriptCall] = []
        for step in exchange(&round, with: []) {
            switch step {
            case .settle(let sent, _): settlements.merge(sent)
            case .operation(let call): unconfirmed.append(call)
            case .waiter(let done): waiters.append(done)
            case .command(let done): done(.failure(error))
            case .listCheck, .renewal, .extended, .expiredLeases, .role, .statistics, .ignored: break
            }
        }
        operations = unconfirmed + operations
        failCommands()
        wake()
    }

    /// Continues the session on a new connection. Sets `failure` if that is not possible.
    func resume(on link: RedisBrokerLink) {
        url = link.url
        publisher = RedisPublisher(link)
        upkeep = Upkeep(broker)
        for consumer in consumers {
            consumer.wantsFetch = true
            consumer.isWatching = false
        }

        do throws(BrokerError) {
            // First, so that the messages of a lost reply return together with the others, in order.
            if leaseState == .held { handleRenewal(try link.call(takeRenewalCall(), "renewing the lease")) }
            if leaseState != .held { try recoverLease(on: link) }
            try openListener()
            finishRounds()
        } catch {
            fail(error)
        }
    }

    /// Returns the unsettled deliveries at once.
    func close() {
        finishRounds()
        if hasLease, let link {
            renewBeforeClosing(on: link)
            // If the release fails, the lease stays, and the next connection releases it.
            hasLease = (try? link.call(releaseCall, "returning messages")) == nil
        }
        publisher = nil
        listener = nil
        keeper = nil
    }

    /// A last renewal adds to the counters, and shows whether Redis still has the messages.
    private func renewBeforeClosing(on link: RedisBrokerLink) {
        guard !copies.isEmpty || consumers.contains(where: { $0.finishedCount > 0 }) else { return }
        guard let reply = try? link.call(takeRenewalCall(), "renewing the lease") else { return }
        if reply.isNull, !copies.isEmpty {
            leaseState = .missing
            try? recoverLease(on: link)
        }
    }

    /// Stops renewing the lease, and calls the waiters, whose replies will never arrive.
    func abandon() {
        keeper = nil
        for case .waiter(let done) in round { done() }
        for done in waiters { done() }
        for case .command(let done) in exchange(&round, with: []) { done(.failure(notConnected)) }
        failCommands()
    }

    private func failCommands() {
        for (_, done) in exchange(&commands, with: []) { done(.failure(notConnected)) }
    }

    // MARK: Input

    /// Makes the reactor take another turn, because the caller may have computed its deadline already.
    func wake() { waker.wake() }

    func post(_ event: BrokerEvent) {
        events.append(event)
        wake()
    }

    func takeInput() -> (batch: DeliveryBatch?, events: [BrokerEvent]) {
        let bytes = exchange(&self.bytes, with: [])
        let deliveries = exchange(&self.deliveries, with: [])
        let batch = deliveries.isEmpty ? nil : DeliveryBatch(bytes: bytes, deliveries: deliveries)
        return (batch, takeConfirmedStarts() + exchange(&events, with: []))
    }

    /// Deliveries that arrived just before an interruption must not start during it.
    func requeueUndelivered() {
        for delivery in exchange(&deliveries, with: []) {
            if let held = channels[delivery.channel]?.withdraw(delivery.deliveryTag) {
                settlements.front.append(held.serial)
            }
        }
        bytes = []
    }
}
