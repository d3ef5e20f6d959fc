import Synchronization

/// One consumed queue: its settings, its channel, and the tasks that may come through it.
package final class Lane: Sendable {
    package let index: Int
    package let queue: QueueSettings
    let kind: QueueFacts.Kind
    /// Whether the queue is a partition whose tasks do not overlap.
    let isSerial: Bool
    /// The name as it comes with each message.
    let nameBytes: [UInt8]
    private let firstTable: LaneTasks
    private let turnQueue: [UInt8]
    var tasks: [String: KnownTask] { table.byName }
    /// For messages that name no known task.
    let rules: TaskRules
    /// Each lane has a channel of its own: delivery tags count per channel, so that a slow queue's unfinished messages
    /// do not split another's acknowledgements, and an error of one closes no other.
    package let channel: UInt16
    /// Which opening of the channel is the current one. What came through an earlier one was given back by the broker.
    package let epoch = Atomic<Int>(0)
    /// Whether the worker consumes the queue now; `cancel_consumer` ends it, `add_consumer` begins it again.
    package let isConsumed = Atomic<Bool>(true)
    /// Whether the partition is being handed over: what runs goes on, nothing else of it starts here.
    package let isReleasing = Atomic<Bool>(false)
    /// The last epoch in which the partition's turn queue was found empty. See ``PartitionOrder``.
    let retryFreeEpoch = Atomic<Int>(Lane.noEpoch)
    static let noEpoch = -1
    /// Whether the broker's user may not use the partition's turn queue.
    package let isTurnQueueDenied = Atomic<Bool>(false)
    /// Whether the queue has a TTL, a maximum length or a single active consumer.
    let isRestricted: Atomic<Bool>

    /// How many of its slots hold runs with a lease, for which the broker need not wait.
    let leased = Atomic<Int>(0)
    var hasPythonTasks: Bool { table.hasPythonTasks }
    var hasFlowRules: Bool { table.hasFlowRules }
    var hasLineRules: Bool { table.hasLineRules }
    var hasRateLimits: Bool { table.hasRateLimits }
    /// Whether a task of the queue may have a lease.
    var hasLeases: Bool { table.hasLeases }
    /// Whether a task of the queue may be acknowledged before it runs, so that no prefetch bounds what is not stored yet.
    package var hasEarlyAcknowledgements: Bool { table.hasEarlyAcknowledgements }

    private var table: LaneTasks { firstTable.newest }

    /// Whether somebody has paused the queue.
    package let isPaused = Atomic<Bool>(false)
    /// Whether its consumer was cancelled while it was paused, or about to be.
    package let wasCancelledByPause = Atomic<Bool>(false)
    /// Whether its turn queue (``BrokerHoldingQueues``) is consumed beside its own.
    package let takesTurns = Atomic<Bool>(false)
    /// Whether any worker is known to have parked one of its messages.
    let hasLines = Atomic<Bool>(false)
    /// Whether this worker has put one of its messages into a delay queue.
    package let hasDelays = Atomic<Bool>(false)
    /// Whether its delay queue was consumed on this channel, so that due messages arrive through its turn queue.
    let consumesDelays = Atomic<Bool>(false)
    /// Whether a task with fairness has come through it.
    let isFair = Atomic<Bool>(false)
    /// Whether its backlog may be parked for that.
    let readsAhead = Atomic<Bool>(false)
    /// See ``QueueFacts`` and ``PrefetchFacts`` for these four.
    let isReturning = Atomic<Bool>(false)
    let isYielding = Atomic<Bool>(false)
    let narrowWindow = Atomic<Int>(0)
    let generation = Atomic<Int>(0)

    /// Messages that wait here for long: until their time, or until somebody mends what they need. Others come beside them.
    let kept = Atomic<Int>(0)
    /// The messages of the lines that `waitsInWindow`.
    let rateLimitedCount = Atomic<Int>(0)
    /// Slots that pool control has added, beyond what the queue's settings say.
    let extraSlots = Atomic<Int>(0)

    /// How many tasks of the queue may run at once.
    var slots: Int {
        // A larger pool must not let the tasks of a partition pass each other.
        if isPartition { return queue.concurrency }
        return max(1, queue.concurrency + extraSlots.load(ordering: .relaxed))
    }

    /// Like `tasks[name]`, but faster.
    @inline(__always)
    func task(named name: String) -> KnownTask? { table.task(named: name) }

    /// Call it when the registry has gained tasks.
    func updateTasks(_ registry: TaskRegistry, _ catalogue: QueueCatalogue) {
        firstTable.replace(with: LaneTasks(queue, registry, catalogue))
    }

    /// Whether a message came through the turn queue.
    @inline(__always)
    func isTurn(_ batch: DeliveryBatch, _ index: Int) -> Bool {
        let key = batch.deliveries[index].routingKey
        return key.count == turnQueue.count && batch.bytes[key].elementsEqual(turnQueue)
    }

    /// Whether a message goes before those that are queued.
    @inline(__always)
    func isDue(_ batch: DeliveryBatch, _ index: Int) -> Bool {
        batch.deliveries[index].origin == .due && !isPartition || isTurn(batch, index)
    }

    /// Whether other workers may get its messages at any time, and it has a turn queue when it needs one.
    package var isShared: Bool { kind == .shared }

    /// Whether the line's messages keep their places in the prefetch window, as under Celery.
    func waitsInWindow(_ line: FlowLine) -> Bool {
        guard case .rate(let task, isDue: false) = line else { return false }
        return tasks[task]?.rules.parksForRate == false
    }

    /// The prefetch of its next consumer.
    package var window: UInt16 { prefetchFacts.window }

    /// Whether the order of its messages is to be kept.
    package var isPartition: Bool { if case .partition = kind { true } else { false } }

    /// How many unacknowledged messages it may have while its window is wide.
    package var prefetch: UInt16 { prefetchFacts.prefetch }

    var keptPlaces: Int { PrefetchFacts.places(for: kept.load(ordering: .relaxed)) }

    var prefetchFacts: PrefetchFacts {
        PrefetchFacts(
            configured: queue.prefetch,
            slots: slots,
            isLeased: rules.isLeased,
            asyncPlaces: table.asyncPlaces,
            kept: kept.load(ordering: .relaxed),
            narrowWindow: narrowWindow.load(ordering: .relaxed),
            readAhead: readsAhead.load(ordering: .relaxed) ? WorkerPool.readAheadCount : 0
        )
    }

    /// The number of the lane that a channel belongs to.
    package static func index(ofChannel channel: UInt16) -> Int? { channel < firstChannel ? nil : Int(channel - firstChannel) }
    private static let firstChannel = BrokerChannel.first

    package init(index: Int, queue: QueueSettings, registry: TaskRegistry, catalogue: QueueCatalogue) {
        self.index = index
        let queue = queue.ofOneWorker
        self.queue = queue
        kind = QueueFacts.Kind(queue)
        isSerial = kind == .partition(isSerial: true)
        isRestricted = Atomic(queue.isRestricted)
        turnQueue = Array(ParkedMessage.turns(of: queue.name).utf8)
        nameBytes = Array(queue.name.utf8)
        channel = Self.firstChannel + UInt16(index)
        rules = TaskRules(queue: queue)
        firstTable = LaneTasks(queue, registry, catalogue)
    }
}
