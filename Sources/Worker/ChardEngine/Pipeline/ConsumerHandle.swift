import ChardIO
import ChardRedis
import Synchronization

/// Lets other threads send requests to the thread that owns the broker connection (`ConsumerLoop`), and read its
/// status.
package final class ConsumerHandle: Sendable {
    /// A request to the loop.
    package enum Request: Sendable {
        /// Stop consuming and requeue what has not started. The closure is called afterwards.
        case drain(@Sendable () -> Void)
        /// Requeue a delivery.
        case giveBack(lane: Int, epoch: Int, tag: UInt64)
        /// Hand a partition over when its running task has ended.
        case release(Lane)
        /// Close the queue's channel and consume again, unless that channel has closed already.
        case reopen(Lane, epoch: Int)
        /// Update the queue's consumer, because its ``QueueFacts`` may have changed. This is the only way to start,
        /// change or cancel a consumer.
        case adjust(Lane)
        /// Request one message of another queue, on the channel of `lane`.
        case fetch(id: UInt32, queue: String, lane: Lane)
        /// Store a batch of results again, because its states could not be compared with the stored ones.
        case store(UInt64)
        /// Start the deliveries that waited for others to be republished.
        case start(RepublishedBatch)
        /// Call the closure, to show that the thread is responsive.
        case answer(@Sendable () -> Void)
        /// Call the closure when the broker no longer counts the consumers that were cancelled before.
        case afterCancellations(@Sendable () -> Void)
        /// Send a command to a Redis broker, which saves the worker another connection.
        case command(RedisCommand, @Sendable (Result<RedisValue, BrokerError>) -> Void)
    }

    private struct State {
        /// The result of the first connection. Nil until the worker first consumes, or the broker rejects it.
        var firstOutcome: Result<Void, BrokerError>?
        var isConnected = false
        var connections = 0
        /// Why there is no connection.
        var problem: String?
        /// The broker that the worker is, or was last, connected to.
        var url: BrokerURL?
    }

    package let waker = Waker()
    /// Lets startup and shutdown wait for progress. It is notified after each iteration of the loop, when a runner
    /// becomes idle, and when the work without a slot has ended.
    package let changes = ChangeSignal()
    /// Notified when `connectionNumber` may have changed.
    package let connectionChanges = ChangeSignal()
    /// Whether the thread has closed its connection for good.
    package let hasEnded = Atomic<Bool>(false)
    /// Whether the worker is shutting down, so that no task may start.
    package let isDraining = Atomic<Bool>(false)
    /// Whether everything taken from the outbox is stored and acknowledged. Set by the thread.
    package let isSettled = Atomic<Bool>(true)
    /// Whether acknowledgements wait for the broker's confirmation, or receipts for their removal. Set by the thread.
    package let isConfirming = Atomic<Bool>(false)
    /// Counts the messages on their way to another queue. They no longer have a slot, and are not acknowledged yet.
    package let movingCount: WorkCount
    private let backgroundCount: WorkCount
    /// Counts the messages that were requeued without starting since the shutdown began.
    package let returnedCount = Atomic<Int>(0)
    package let fetches = Fetches()
    private let probe = ThreadProbe()
    private let requests = Mutex<[Request]>([])
    private let state = Mutex(State())

    init() {
        movingCount = WorkCount(changes)
        backgroundCount = WorkCount(changes)
    }

    package func submit(_ request: Request) {
        requests.withLock { $0.append(request) }
        waker.wake()
    }

    /// Submits requests that the thread handles in one iteration, so that no queue fetches before a more urgent one has
    /// its consumer.
    func submit(_ all: [Request]) {
        requests.withLock { $0 += all }
        waker.wake()
    }

    var hasRequests: Bool { requests.withLock { !$0.isEmpty } }

    package func takeRequests() -> [Request] {
        requests.withLock { requests in
            guard !requests.isEmpty else { return [] }
            defer { requests = [] }
            return requests
        }
    }

    /// Whether nothing is left in the stores of messages that were acknowledged.
    package var hasCleanedUp: Bool { !isConfirming.load(ordering: .acquiring) && !hasWorkWithoutSlot }

    /// Whether messages are being moved, or work from `inBackground` is under way.
    package var hasWorkWithoutSlot: Bool { backgroundCount.load() > 0 || movingCount.load() > 0 }

    /// Starts work that a shutdown waits for, but only briefly, because it may need a server that is unavailable.
    package func inBackground(_ clock: any EngineClock, _ work: @escaping @Sendable () async -> Void) {
        backgroundCount.add(1)
        clock.spawn {
            await work()
            self.backgroundCount.subtract(1)
        }
    }

    /// Requeues a message that has not started.
    func giveBack(_ delivery: Delivery) {
        submit(.giveBack(lane: delivery.lane.index, epoch: delivery.epoch, tag: delivery.frame.deliveryTag))
    }

    /// Fetches one message from `queue`, on the channel of `lane`.
    func fetch(from queue: String, lane: Lane) async -> Fetches.Reply {
        await withCheckedContinuation { continuation in
            let id = fetches.add(lane: lane.index, continuation)
            submit(.fetch(id: id, queue: queue, lane: lane))
        }
    }

    /// Returns when the thread has handled the requests that were submitted before.
    package func waitForRequests() async {
        await withCheckedContinuation { done in submit(.answer { done.resume() }) }
    }

    /// Returns when the broker no longer counts the consumers that were cancelled before, or the thread has ended.
    package func waitForCancellations() async {
        let isDone = Atomic(false)
        submit(
            .afterCancellations { [changes] in
                isDone.store(true, ordering: .releasing)
                changes.notify()
            }
        )
        await changes.wait { isDone.load(ordering: .acquiring) || hasEnded.load(ordering: .acquiring) }
    }

    /// How long the thread has been unresponsive, or nil if it responds.
    package func silence() async -> Duration? {
        await probe.silence(patience: .seconds(1)) { answer in submit(.answer(answer)) }
    }

    // MARK: The connection

    /// The result of the first connection. Nil until the worker first consumes, or the broker rejects it.
    package var firstOutcome: Result<Void, BrokerError>? { state.withLock(\.firstOutcome) }

    /// Whether the worker is connected to a broker, and if not, why.
    package var connection: (isConnected: Bool, problem: String?) { state.withLock { ($0.isConnected, $0.problem) } }

    /// The number of the current connection, counted from 1. Nil while there is none.
    package var connectionNumber: Int? { state.withLock { $0.isConnected ? $0.connections : nil } }

    package var url: BrokerURL? { state.withLock(\.url) }

    package func connected(to url: BrokerURL) {
        state.withLock { state in
            state.isConnected = true
            state.problem = nil
            state.url = url
            state.connections += 1
            if state.firstOutcome == nil { state.firstOutcome = .success(()) }
        }
        changes.notify()
        connectionChanges.notify()
    }

    package func disconnected(_ error: BrokerError) {
        state.withLock { state in
            state.isConnected = false
            state.problem = "\(error)"
        }
        connectionChanges.notify()
    }

    /// Records a failed attempt to connect. A rejected first login is final, but later ones are retried.
    ///
    /// - Parameter isOnlyBroker: Whether there is no other URL, so that a failed verification counts as a rejection.
    package func cannotConnect(_ error: BrokerError, isOnlyBroker: Bool) {
        disconnected(error)
        let isUnverified = isOnlyBroker && TLSError.isFailedVerification(error.reason)
        guard isUnverified || error.kind == .loginRefused || error.kind == .invalid || error.closesChannel else {
            return
        }
        state.withLock { $0.firstOutcome = $0.firstOutcome ?? .failure(error) }
        changes.notify()
    }
}

/// Deliveries that waited until those near the delivery limit had been republished.
package struct RepublishedBatch: Sendable {
    package var batch: DeliveryBatch
    /// The indices of the deliveries that were republished.
    package var renewed: Set<Int>
    /// The epoch of each queue when the deliveries arrived.
    package var epochs: [Int]

    package init(batch: DeliveryBatch, renewed: Set<Int>, epochs: [Int]) {
        self.batch = batch
        self.renewed = renewed
        self.epochs = epochs
    }
}
