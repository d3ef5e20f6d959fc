import CeleryProtocol
import ChardIO
import ChardServices
import ChardStores
import DequeModule
import Logging
import OrderedCollections
import Synchronization

/// Parks messages in holding queues, in batches and in the order that the `Scheduler` gives.
final class Parking: EngineComponent {
    /// A message that is to be parked.
    private struct Message: Sendable {
        var entry: PriorityDispatch.Entry
        var run: TaskRun
        var key: LineKey
        /// Whether the copy is marked as announced to monitors.
        var isAnnounced = false
        /// The copy that was last published. Nil before the first attempt.
        var copy: BrokerMessage?

        var delivery: Delivery { run.delivery }
        /// Whether the message may stay in memory after a failure. It may not if a copy may have arrived, or if it
        /// belongs to a partition, whose messages must not start from a line.
        var mayStay: Bool { copy == nil && !delivery.lane.isPartition }
    }

    /// A line's holding queue, and when the store was last asked for it.
    private struct Assignment {
        let holdingQueue: Int
        let time: MonotonicTime
    }

    private struct Backlog {
        /// The messages that the scheduler has handed over, in order.
        var entries: Deque<(entry: PriorityDispatch.Entry, key: LineKey)> = []
        /// Whether a Swift task is working through the entries.
        var isRunning = false
    }

    private static let batchSize = 500
    /// For how long a task that beat watches is recorded as parked, which is 90 days.
    private static let watchRecordLifetime = Duration.seconds(90 * 86_400)
    private static let assignmentTimeout = Duration.seconds(2)
    /// A line may have been closed if its messages have taken this long to arrive since its assignment.
    private static let maxArrivalTime = HoldLimits.openAfterArrival * 0.9
    private static let maxCachedAssignments = 10_000
    /// An assignment is used again for this long, which is well within the time that the line stays open.
    private static let assignmentTime = HoldLimits.openAfterArrival / 2

    let resources: EngineResources
    private let intake: Intake
    private let assignments = Mutex<[LineKey: Assignment]>([:])
    private let backlog = Mutex(Backlog())

    init(_ resources: EngineResources, _ intake: Intake) {
        self.resources = resources
        self.intake = intake
    }

    private var flow: FlowState { intake.parts.flow }
    private var lines: WaitingLines { intake.parts.lines }

    /// Queues messages to be parked, and returns at once.
    func park(_ entries: [PriorityDispatch.Entry], in key: LineKey) {
        broker.movingCount.add(entries.count, ordering: .relaxed)
        let isRunning = backlog.withLock { backlog in
            backlog.entries += entries.map { ($0, key) }
            return exchange(&backlog.isRunning, with: true)
        }
        guard !isRunning else { return }
        clock.spawn { [self] in await parkBacklog() }
    }

    private func parkBacklog() async {
        while case let batch = takeBatch(), !batch.isEmpty {
            let byQueue = OrderedDictionary(grouping: await applyGates(to: batch), by: \.key.lane)
            for (index, messages) in byQueue { await park(messages, in: pool.lanes[index]) }
            broker.movingCount.subtract(batch.count, ordering: .releasing)
        }
    }

    private func takeBatch() -> [(entry: PriorityDispatch.Entry, key: LineKey)] {
        backlog.withLock { backlog in
            let batch = Array(backlog.entries.prefix(Self.batchSize))
            backlog.entries.removeFirst(batch.count)
            backlog.isRunning = !batch.isEmpty
            return batch
        }
    }

    /// Passes a batch through the gates, and returns the messages that none of them has stopped.
    private func applyGates(to batch: [(entry: PriorityDispatch.Entry, key: LineKey)]) async -> [Message] {
        var messages: [Message] = []
        for (entry, key) in batch {
            guard let run = intake.slotlessRun(of: entry, lane: key.lane) else {
                broker.giveBack(Delivery(entry, lane: pool.lanes[key.lane]))
                reportNotParked(in: key)
                continue
            }
            if await passGates(run, into: key.line) {
                messages.append(Message(entry: entry, run: run, key: key))
            } else {
                reportNotParked(in: key)
            }
        }
        return messages
    }

    private func passGates(_ run: TaskRun, into line: FlowLine) async -> Bool {
        // A partition's messages have already passed the gates in their slot.
        if run.delivery.lane.isPartition { return true }
        let isOnlyFair = line.keyed?.isOnlyFair ?? false
        return await intake.prepareMove(of: run, dropsDuplicates: !line.isPause && !isOnlyFair)
    }

    /// Reports to the scheduler that one of a line's messages has left this worker without being parked.
    private func reportNotParked(in key: LineKey) { pool.runners.send(.parked(key, count: 1, holdingQueue: nil)) }

    /// Parks the messages of one queue, and retries until each is parked, kept in memory or requeued.
    private func park(_ messages: [Message], in lane: Lane) async {
        var remaining = messages.map(announce)
        var backoff = Backoff(from: .milliseconds(100), to: .seconds(5))
        while !remaining.isEmpty {
            remaining = await attempt(remaining)
            if !remaining.isEmpty { await backoff.sleep(clock) }
        }
    }

    /// Makes one attempt to park messages, and returns those that have to be sent again.
    private func attempt(_ messages: [Message]) async -> [Message] {
        var current: [Message] = []
        for item in messages {
            // The broker redelivers the messages of a closed connection.
            if item.delivery.isCurrent {
                current.append(item)
            } else {
                reportNotParked(in: item.key)
            }
        }
        guard !current.isEmpty else { return [] }
        do {
            return try await publish(current)
        } catch {
            troubles.note("parking tasks", error, isBypassed: true)
            keepInMemory(current.filter(\.mayStay))
            return current.filter { !$0.mayStay }
        }
    }

    private func keepInMemory(_ messages: [Message]) {
        for (key, messages) in OrderedDictionary(grouping: messages, by: \.key) {
            lines.add(.parkingFailed(key, messages.map(\.entry)), to: pool.lanes[key.lane])
        }
    }

    /// Publishes the copies, and acknowledges the messages whose copies have arrived.
    ///
    /// - Returns: The messages that the broker may or may not have accepted.
    private func publish(_ messages: [Message]) async throws -> [Message] {
        // The messages are grouped by line, because a broker takes the messages of one queue together.
        let groups = OrderedDictionary(grouping: messages, by: \.key)
        let unsent = groups.values.flatMap { $0 }
        var assigned: [LineKey: Assignment] = [:]
        for key in groups.keys { assigned[key] = try await assignment(of: key) }

        var sent = unsent
        var copies: [(BrokerMessage, QueueSettings)] = []
        for (index, token) in await resources.tokens.tokens(ofMoved: unsent.map(\.run)).enumerated() {
            let item = unsent[index]
            let queue = item.delivery.lane.queue
            await celery.note(item.run.message, in: .holdingQueue, for: Self.watchRecordLifetime)
            var copy = try item.copy?.repeated ?? firstCopy(of: item, token: token)
            copy.routingKey = ParkedMessage.holdingQueue(assigned[item.key]?.holdingQueue ?? 0, of: queue.name)
            sent[index].copy = copy
            copies.append((copy, queue))
        }
        let failures = try await flow.holdingQueues.put(copies)
        if let failure = failures.first { troubles.note("parking tasks", failure.error, isBypassed: true) }

        let failed = Set(failures.map(\.index))
        let confirmed = sent.indices.filter { !failed.contains($0) }.map { sent[$0] }
        for (key, messages) in OrderedDictionary(grouping: confirmed, by: \.key) {
            if let assignment = assigned[key] { await acknowledge(messages, of: key, parkedUnder: assignment) }
        }
        outbox.flush()

        // A first attempt that was denied has left no copy.
        let denied = failures.filter { $0.error.kind == .denied && unsent[$0.index].mayStay }.map(\.index)
        keepInMemory(denied.map { sent[$0] })
        return failed.subtracting(denied).sorted().map { sent[$0] }
    }

    private func firstCopy(of item: Message, token: MessageToken?) throws -> BrokerMessage {
        var headers = item.run.waitingHeaders(clock)
        headers[ParkedMessage.lineHeader] = .string(item.key.line.text)
        headers[ParkedMessage.turnHeader] = .null
        if item.isAnnounced { headers[TaskMessage.toldHeader] = true }
        return try item.run.copy(at: context, adding: headers, token: token, mayExpire: false)
    }

    /// Sends `task-received` for a message, because monitors would otherwise not see it until it starts.
    private func announce(_ item: Message) -> Message {
        let message = item.run.message
        var item = item
        let isNewToMonitors = message.retries == 0 && !message.isTold
        item.isAnnounced = events.isEnabled && item.run.known.rules.sendsEvents && isNewToMonitors
        if item.isAnnounced, !item.delivery.isAnnounced {
            events.received(message, from: item.delivery.lane.queue.name)
        }
        return item
    }

    /// The holding queue of a line, from the cache or from the store.
    private func assignment(of key: LineKey) async throws -> Assignment {
        let now = clock.now
        let queue = pool.lanes[key.lane].queue.name
        if let cached = assignments.withLock({ $0[key] }), now < cached.time.advanced(by: Self.assignmentTime) {
            return cached
        }

        let operation = "asking for a holding queue"
        let holdingQueue = try await withTimeout(Self.assignmentTimeout, operation, clock: clock) { [flow] in
            try await flow.lines.holdingQueue(of: key.line, in: queue)
        }
        let assignment = Assignment(holdingQueue: holdingQueue, time: now)
        assignments.withLock { assignments in
            if assignments.count >= Self.maxCachedAssignments { assignments = [:] }
            assignments[key] = assignment
        }
        return assignment
    }

    /// Acknowledges and lists the messages whose copies are in the holding queue, and notifies the scheduler.
    private func acknowledge(_ messages: [Message], of key: LineKey, parkedUnder assignment: Assignment) async {
        if clock.now >= assignment.time.advanced(by: Self.maxArrivalTime) {
            await reopen(key, holdingQueue: assignment.holdingQueue)
        }
        let info = TaskInfo(context: context)
        for item in messages {
            outbox.append(Outbox.Item(item.run, .acknowledge))
            lines.listing.add(item.run.message.id, to: key) { info.kept(item.run.message) }
        }
        pool.noteLines(in: pool.lanes[key.lane])
        pool.runners.send(.parked(key, count: messages.count, holdingQueue: assignment.holdingQueue))
    }

    /// Opens a line that may have been closed while its messages were on their way. If this fails, the search of closed
    /// holding queues finds the messages.
    private func reopen(_ key: LineKey, holdingQueue: Int) async {
        let queue = pool.lanes[key.lane].queue.name
        await retrier.briefly("recording parked tasks") { [flow] in
            try await flow.lines.parked(in: holdingQueue, key.line, of: queue, isHeld: false)
        }
    }
}
