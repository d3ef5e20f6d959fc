/// Everything that decides whether and how a worker consumes one queue. ``goal`` is that decision.
struct QueueFacts: Equatable {
    enum Kind: Equatable {
        /// Other workers may consume the queue too.
        case shared
        /// The queue's messages keep their order. The partition is serial if its tasks do not overlap.
        case partition(isSerial: Bool)
        /// This worker's own queue, which expires without a consumer.
        case broadcast
        /// The queue of the startup task, which runs while the worker is suspended.
        case startup
    }

    var kind = Kind.shared
    var prefetch: PrefetchFacts
    /// False after `cancel_consumer`, a partition's handover, or the start of a shutdown.
    var isConsumed = true
    var isPaused = false
    /// Whether the worker takes no new tasks.
    var isSuspended = false
    /// Whether tasks with leases have all slots. Their messages are acknowledged, so the prefetch does not hold back
    /// others.
    var isFullOfLeases = false
    /// Whether prefetching is disabled, and every Python child has a task.
    var areChildrenBusy = false
    /// Whether too many results wait for Redis, and the queue's tasks are acknowledged before they run.
    var hasResultBacklog = false
    /// Whether fairness has to see the next messages even while no task can start.
    var readsAhead = false
    /// Whether ``MixedFleetWatch`` is returning the prefetched messages.
    var isReturning = false
    /// Whether ``YieldPolicy`` has cancelled the consumer, so that other workers get the messages.
    var isYielding = false
    /// Changes when the queue needs a new, empty window, even one of the same size.
    var generation = 0
    /// Whether the queue's turn queue is consumed too.
    var takesTurns = false
    /// Whether this worker has put one of the queue's messages into a delay queue.
    var hasDelays = false

    /// Whether a message or its result would wait in this worker for long.
    var isHeldUp: Bool {
        if isPaused || hasResultBacklog { return true }
        return switch kind {
        case .shared, .broadcast: isSuspended || ((isFullOfLeases || areChildrenBusy) && !readsAhead)
        case .startup: isFullOfLeases || areChildrenBusy
        // No other worker could start these messages sooner. A suspended worker hands its partitions over instead.
        case .partition: isFullOfLeases
        }
    }

    var goal: ConsumerGoal {
        guard isConsumed else {
            return ConsumerGoal(isServed: false, prefetched: isPartition ? .requeueInOrder : .requeue)
        }
        if isHeldUp || isReturning {
            return ConsumerGoal(
                prefetched: keepsOrder ? .requeueInOrder : .requeue,
                mayExpire: kind == .broadcast && isSuspended
            )
        }
        guard !isYielding else { return ConsumerGoal() }
        let consumer = ConsumerGoal.Consumer(
            window: prefetch.window,
            generation: generation,
            takesTurns: takesTurns,
            hasDelays: hasDelays
        )
        return ConsumerGoal(consumer: consumer)
    }

    private var isPartition: Bool { if case .partition = kind { true } else { false } }

    /// Whether a held-up queue requeues its messages in order, which waits for the running task. That is pointless if
    /// tasks overlap, and a task with a lease may outlast the broker's consumer timeout.
    private var keepsOrder: Bool { kind == .partition(isSerial: true) && (isPaused || !isFullOfLeases) }
}

extension QueueFacts.Kind {
    init(_ queue: QueueSettings) {
        if queue.partition != nil {
            self = .partition(isSerial: queue.concurrency == 1)
        } else if queue.isForStartup {
            self = .startup
        } else {
            self = queue.broadcast == nil ? .shared : .broadcast
        }
    }
}
