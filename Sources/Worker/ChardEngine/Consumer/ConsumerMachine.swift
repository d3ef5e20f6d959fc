/// Turns a queue's ``ConsumerGoal`` into commands for the broker. It has no lock, clock or connection.
///
/// A consumer's prefetch cannot be changed, so a new consumer takes its place. That happens while tasks run, when a
/// slow broker must not cost the connection. So a command *waits* for the broker's reply only if the broker may reject
/// it, or if messages are requeued after it.
struct ConsumerMachine {
    /// The broker's queues that belong to one consumed queue: itself, its turn queue and its delay queue.
    enum Source {
        case queue
        case turns
        case delays
    }

    enum Event {
        case wanted(ConsumerGoal)
        /// The result of `declareTurnQueue`, which is whether the turn queue exists.
        case declaredTurnQueue(Bool)
        /// The result of `consumeDelays`, which is whether a consumer has started.
        case consumedDelays(Bool)
        /// The broker's user may not read the turn queue. The machine remembers this after the channel has closed.
        case turnQueueDenied
        case channelClosed
    }

    enum Action: Equatable {
        case declareQueue
        case openChannel
        /// Sets the limit that several queues share, if this queue is one of them.
        case sharePrefetch
        case consume(prefetch: UInt16, waits: Bool)
        case declareTurnQueue
        case consumeTurns(prefetch: UInt16, waits: Bool)
        case consumeDelays(waits: Bool)
        case cancel(Source, waits: Bool)
        case requeuePrefetched
        /// Reports that the queue has a new consumer.
        case announce
    }

    private enum Presence {
        case unknown
        case present
        case missing
    }

    /// Whether the queue has an open channel.
    private(set) var isOpen = false
    /// Whether the queue was declared, and has been served since.
    private(set) var isServed = false
    private var mayHaveExpired = false
    /// Whether the next consumer replaces an earlier one on this channel, so that the broker will not reject it.
    private var isWarm = false
    private var consumer: ConsumerGoal.Consumer?
    private var consumesTurns = false
    private var consumesDelays = false
    private var turnQueue = Presence.unknown
    private var delayQueue = Presence.unknown
    private var isTurnQueueDenied = false

    var hasConsumer: Bool { consumer != nil }

    mutating func handle(_ event: Event) -> [Action] {
        switch event {
        case .wanted(let goal):
            let opening = open(for: goal)
            guard let consumer = goal.consumer else { return opening + stop(for: goal) }
            return opening + start(consumer)
        case .declaredTurnQueue(let exists):
            turnQueue = exists ? .present : .missing
            return consumeDue(waits: true)
        case .consumedDelays(let exists):
            delayQueue = exists ? .present : .missing
            consumesDelays = exists
        case .turnQueueDenied:
            isTurnQueueDenied = true
        case .channelClosed:
            var closed = ConsumerMachine()
            closed.isTurnQueueDenied = isTurnQueueDenied
            self = closed
        }
        return []
    }

    /// Declares the queue and opens its channel, as far as the goal needs them.
    private mutating func open(for goal: ConsumerGoal) -> [Action] {
        let wasServed = exchange(&isServed, with: goal.isServed)
        guard goal.isServed else { return [] }
        var actions: [Action] = []
        if !wasServed || (mayHaveExpired && goal.consumer != nil) {
            actions.append(.declareQueue)
            mayHaveExpired = false
        }
        if goal.mayExpire { mayHaveExpired = true }

        if !isOpen { actions.append(.openChannel) }
        // The limit must be set before the channel's first delivery, which may be a fetched message.
        if !isOpen || goal.consumer != nil { actions.append(.sharePrefetch) }
        isOpen = true
        return actions
    }

    /// Starts the wanted consumer, and cancels the current one if its window or generation differs.
    private mutating func start(_ wanted: ConsumerGoal.Consumer) -> [Action] {
        if consumer?.window == wanted.window, consumer?.generation == wanted.generation {
            consumer = wanted
            return consumeDue(waits: true)
        }

        let waits = !isWarm
        let cancelling = cancel(waits: false)
        consumer = wanted
        isWarm = true
        return cancelling + [.consume(prefetch: wanted.window, waits: waits)] + consumeDue(waits: waits) + [.announce]
    }

    private mutating func stop(for goal: ConsumerGoal) -> [Action] {
        guard isOpen else { return [] }
        guard goal.prefetched != .keep else { return cancel(waits: false) }
        isWarm = false
        return cancel(waits: true) + [.requeuePrefetched]
    }

    /// Starts the consumers of the turn queue and the delay queue, unless they are running.
    private mutating func consumeDue(waits: Bool) -> [Action] {
        guard let consumer, consumer.takesTurns, !isTurnQueueDenied, turnQueue != .missing else { return [] }
        guard turnQueue == .present else { return [.declareTurnQueue] }
        var actions: [Action] = []
        if !consumesTurns { actions.append(.consumeTurns(prefetch: consumer.window, waits: waits)) }
        consumesTurns = true
        if !consumesDelays, delayQueue != .missing || consumer.hasDelays {
            actions.append(.consumeDelays(waits: waits || delayQueue != .present))
        }
        return actions
    }

    private mutating func cancel(waits: Bool) -> [Action] {
        var actions: [Action] = []
        if consumer.take() != nil { actions.append(.cancel(.queue, waits: waits)) }
        if exchange(&consumesDelays, with: false) { actions.append(.cancel(.delays, waits: waits)) }
        if exchange(&consumesTurns, with: false) { actions.append(.cancel(.turns, waits: waits)) }
        return actions
    }
}
