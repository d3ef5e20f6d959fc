import ChardIO

/// The way to a Redis Cluster: to its owner it looks like one connection.
///
/// A batch is taken apart, and each command goes over the connection to the node that has its key's slot; all keys of
/// one command, script or transaction must be in one slot (`RedisSlot`). What a node sends on (MOVED, ASK), and what
/// nobody can do at the moment, is sent again by itself, until it is done or its waiter gives up. Only a batch of which
/// a part was written to a connection that then broke is reported as `.lost`. Commands that need no key go to any node.
///
/// Which node has which slot is learned from the nodes, and asked again while something is wrong.
final class RedisClusterLink: RedisLink {
    /// Commands that have no node at the moment.
    struct Parked {
        var units: [RedisClusterUnit]
        var batch: RedisClusterBatch
        /// Why they wait.
        var reason: RedisError
    }

    enum Pace {
        static let retry: Int64 = 50_000_000
        /// How long a connection is kept that is of no use any more.
        static let idle: Int64 = 10_000_000_000
    }

    var handler: (RedisBatchReply) -> Void = { _ in }
    var onStateChange: (RedisConnectionState) -> Void = { _ in }
    private(set) var state = RedisConnectionState.starting
    let endpoint: String

    let url: RedisURL
    let options: RedisConnectionOptions
    let waker: Waker
    var nodes: [RedisClusterNode] = []
    /// Who has each slot; nobody as long as nothing is known.
    var owners: [RedisClusterNode?]
    /// Whether the nodes have said who has which slot.
    var knowsSlots = false
    /// When to ask for the slots; never, while nothing is wrong.
    var nextQuestion = MonotonicTime(nanoseconds: 0)
    /// How often they were asked for.
    var questions = 0
    var questionPauses = Backoff()
    var parked: [Parked] = []
    var nextRetry = MonotonicTime.distantFuture
    private var isClosed = false

    init(url: RedisURL, options: RedisConnectionOptions, waker: Waker) {
        self.url = url
        self.options = options
        self.waker = waker
        endpoint = url.endpointDescription
        owners = Array(repeating: nil, count: RedisSlot.count)
        questionPauses.longest = .milliseconds(300)
    }

    var isReady: Bool { knowsSlots }

    // MARK: The reactor

    var interest: ReactorInterest? { nil }
    var moreInterests: [ReactorInterest] { nodes.compactMap(\.connection.interest) }

    func turn(now: MonotonicTime, ready: ReactorEvents) -> MonotonicTime {
        guard !isClosed else { return .distantFuture }
        let deadline = takeTurns(now: now, isAnyReady: !ready.isEmpty)
        if now >= nextQuestion { askForSlots(now: now) }
        if now >= nextRetry { sendParked(now: now) }
        closeIdle(now: now)
        return min(deadline, nextQuestion, nextRetry)
    }

    private func takeTurns(now: MonotonicTime, isAnyReady: Bool) -> MonotonicTime {
        let polled = isAnyReady ? nodes.filter { $0.connection.interest != nil } : []
        let events = ReactorInterest.poll(polled.compactMap(\.connection.interest))
        var deadline = MonotonicTime.distantFuture
        for node in nodes {
            let ready = polled.firstIndex { $0 === node }.map { events[$0] } ?? []
            deadline = min(deadline, node.connection.turn(now: now, ready: ready))
        }
        return deadline
    }

    func shutDown() {
        isClosed = true
        for node in nodes { node.connection.shutDown() }
        let left = parked
        parked = []
        for item in left { lose(item.units, of: item.batch, written: false) }
        change(to: .down(.closed))
    }

    // MARK: Batches

    func append(_ bytes: [UInt8], replies: Int, token: UInt64, wantValues: Bool, waiter: RedisWaiter?) {
        let batch = RedisClusterBatch(bytes, replies: replies, token: token, wantValues: wantValues, waiter: waiter)
        send(RedisClusterUnit.all(in: bytes), of: batch)
    }

    func flush() {
        for node in nodes { node.connection.flush() }
    }

    /// Tells the owner when nothing of the batch is under way any more.
    func finish(_ batch: RedisClusterBatch) {
        if let outcome = batch.outcome { handler(outcome) }
    }

    func lose(_ units: [RedisClusterUnit], of batch: RedisClusterBatch, written: Bool) {
        batch.lose(units, written: written)
        finish(batch)
    }

    /// Keeps commands until they can be sent.
    func park(_ units: [RedisClusterUnit], of batch: RedisClusterBatch, because reason: RedisError) {
        guard !isClosed else { return lose(units, of: batch, written: false) }
        parked.append(Parked(units: units, batch: batch, reason: reason))
        let soon = MonotonicTime.now.advanced(byNanoseconds: Pace.retry)
        nextRetry = min(nextRetry, soon, batch.waiter?.deadline ?? soon)
        nextQuestion = min(nextQuestion, soon)
    }

    // MARK: State

    /// Looks at the connections: the whole is down while a node is that has slots.
    func updateState() {
        let needed = knowsSlots ? nodes.filter(\.isOwner) : nodes
        let errors = needed.compactMap { node -> RedisError? in
            if case .down(let error) = node.connection.state { error } else { nil }
        }
        let refusal = errors.first { if case .authenticationRefused = $0 { true } else { false } }
        if let error = refusal ?? (knowsSlots || errors.count == needed.count ? errors.first : nil) {
            change(to: .down(error))
        } else if knowsSlots, needed.allSatisfy(\.connection.isReady) {
            change(to: .ready)
        }
    }

    private func change(to new: RedisConnectionState) {
        guard new != state else { return }
        state = new
        onStateChange(new)
    }
}
