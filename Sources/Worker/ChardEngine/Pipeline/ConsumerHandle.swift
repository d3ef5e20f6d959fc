import ChardIO
import Synchronization

/// The door to the thread that owns the connection to the broker (`ConsumerLoop`): what others ask of it, and how it fares.
package final class BrokerSide: Sendable {
    /// What others ask of the loop.
    package enum Request: Sendable {
        /// Stop consuming and give back what has not started; called when that is done.
        case drain(@Sendable () -> Void)
        /// Give a delivery back to its queue.
        case giveBack(lane: Int, epoch: Int, tag: UInt64)
        case consume(Lane)
        case cancelConsumer(Lane)
        case changePrefetch(Lane)
        /// Hand a partition over as soon as what runs of it has ended.
        case release(Lane)
        /// A delivery of a partition that is handed over will not start here.
        case setAside(lane: Int, epoch: Int)
        /// Consume or not, as the lane's slots allow.
        case adjust(Lane)
        /// Store a batch again whose states could not be compared with what was there.
        case store(UInt64)
        /// Let the deliveries begin that waited for others to be renewed.
        case start(RenewedBatch)
        /// Say that the thread lives.
        case answer(@Sendable () -> Void)
    }

    private struct State {
        /// Nil until the worker first consumes, or the broker refuses it.
        var firstOutcome: Result<Void, BrokerError>?
        var isConnected = false
        var connections = 0
        /// Why there is no connection.
        var problem: String?
        /// The broker that the worker is, or was last, connected to.
        var url: BrokerURL?
        var onFirstConnection: (@Sendable (Result<Void, BrokerError>) -> Void)?
    }

    package let waker = Waker()
    /// Whether the worker ends, so that nothing new is to begin.
    package let isDraining = Atomic<Bool>(false)
    /// Whether all that left the outbox has been stored and answered; kept by the thread.
    package let isSettled = Atomic<Bool>(true)
    /// Whether acknowledgements wait for the broker's confirmation, or receipts for their removal; kept by the thread.
    package let isConfirming = Atomic<Bool>(false)
    /// Messages on their way to another queue: they have no slot any more, and are not acknowledged yet.
    package let movingCount = Atomic<Int>(0)
    /// Messages that have gone back to their queues, not having begun, since the worker began to end.
    package let returnedCount = Atomic<Int>(0)
    private let probe = ThreadProbe()
    private let requests = Mutex<[Request]>([])
    private let state = Mutex(State())

    package func submit(_ request: Request) {
        requests.withLock { $0.append(request) }
        waker.wake()
    }

    package func takeRequests() -> [Request] {
        requests.withLock { requests in
            guard !requests.isEmpty else { return [] }
            defer { requests = [] }
            return requests
        }
    }

    /// Whether nothing is left in the stores of messages that were acknowledged.
    package var hasCleanedUp: Bool {
        !isConfirming.load(ordering: .acquiring) && movingCount.load(ordering: .acquiring) == 0
    }

    /// Starts work that a shutdown waits for.
    package func inBackground(_ clock: any EngineClock, _ work: @escaping @Sendable () async -> Void) {
        movingCount.add(1, ordering: .relaxed)
        clock.spawn {
            await work()
            self.movingCount.subtract(1, ordering: .releasing)
        }
    }

    /// Gives a message that has not begun back to its queue.
    func giveBack(_ delivery: Delivery) {
        submit(.giveBack(lane: delivery.lane.index, epoch: delivery.epoch, tag: delivery.frame.deliveryTag))
    }

    /// How long the thread has given no sign of life; nil when it does.
    package func silence() async -> Duration? {
        await probe.silence(patience: .seconds(1)) { answer in submit(.answer(answer)) }
    }

    // MARK: The connection

    /// Calls `body` once, when the worker first consumes or when the broker refuses it.
    ///
    /// The connection's thread may have been quicker than the caller, who is then told at once.
    package func onFirstConnection(_ body: @escaping @Sendable (Result<Void, BrokerError>) -> Void) {
        let outcome = state.withLock { state in
            if state.firstOutcome == nil { state.onFirstConnection = body }
            return state.firstOutcome
        }
        if let outcome { body(outcome) }
    }

    /// Whether the worker is connected to a broker, and if not, why.
    package var connection: (isConnected: Bool, problem: String?) { state.withLock { ($0.isConnected, $0.problem) } }

    /// Counts the connections from 1; nil while there is none.
    package var connectionNumber: Int? { state.withLock { $0.isConnected ? $0.connections : nil } }

    package var url: BrokerURL? { state.withLock(\.url) }

    package func connected(to url: BrokerURL) {
        let first = state.withLock { state in
            (state.isConnected, state.problem, state.url) = (true, nil, url)
            state.connections += 1
            if state.firstOutcome == nil { state.firstOutcome = .success(()) }
            defer { state.onFirstConnection = nil }
            return state.onFirstConnection
        }
        first?(.success(()))
    }

    package func disconnected(_ error: BrokerError) {
        state.withLock { ($0.isConnected, $0.problem) = (false, "\(error)") }
    }

    /// A broker that refuses the very first login will not change its mind; later it may.
    package func cannotConnect(_ error: BrokerError) {
        disconnected(error)
        guard error.kind == .loginRefused || error.kind == .invalid || error.closesChannel else { return }
        let first = state.withLock { state -> (@Sendable (Result<Void, BrokerError>) -> Void)? in
            guard state.firstOutcome == nil else { return nil }
            state.firstOutcome = .failure(error)
            defer { state.onFirstConnection = nil }
            return state.onFirstConnection
        }
        first?(.failure(error))
    }
}

/// Deliveries that waited until the worn ones among them had been renewed.
package struct RenewedBatch: Sendable {
    package var batch: DeliveryBatch
    /// Those that are answered, or on their way.
    package var renewed: Set<Int>
    /// Of each lane when they came.
    package var epochs: [Int]

    package init(batch: DeliveryBatch, renewed: Set<Int>, epochs: [Int]) {
        self.batch = batch
        self.renewed = renewed
        self.epochs = epochs
    }
}
