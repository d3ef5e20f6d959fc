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
        /// Whether the message comes from the overflow queue, and has a holding queue reserved.
        var isPromotion: Bool
        /// The line in whose holding queue the message is parked: its own, or that of its overflow queue.
        var destination: LineKey
        /// Orders the messages of an overflow queue. See `OverflowIndex.Position`.
        var overflowTime: Int64 = 0
        /// Whether the copy is marked as announced to monitors.
        var isAnnounced = false
        /// The copy that was last published. Nil before the first attempt.
        var copy: BrokerMessage?

        var delivery: Delivery { run.delivery }
        /// Whether the message may stay in memory after a failure. It may not if a copy may have arrived, or if it
        /// belongs to a partition, whose messages must not start from a line.
        var mayStay: Bool { copy == nil && !delivery.lane.isPartition }
    }

    private typealias Assignment = HoldingQueueAssignments.Assignment
    /// A message as the scheduler hands it over.
    private typealias Request = (entry: PriorityDispatch.Entry, key: LineKey, isPromotion: Bool)

    private struct Backlog {
        /// The messages that the scheduler has handed over, in order.
        var entries: Deque<Request> = []
        /// Whether a Swift task is working through the entries.
        var isRunning = false
    }

    private static let batchSize = 500
    /// For how long a task that beat watches is recorded as parked, which is 90 days.
    private static let watchRecordLifetime = Duration.seconds(90 * 86_400)
    /// A line may have been closed if its messages have taken this long to arrive since its assignment.
    private static let maxArrivalTime = HoldLimits.openAfterArrival * 0.9

    let resources: EngineResources
    private let intake: Intake
    private let assignments: HoldingQueueAssignments
    private let lastOverflowTime = Mutex<Int64>(0)
    private let backlog = Mutex(Backlog())

    init(_ resources: EngineResources, _ intake: Intake) {
        self.resources = resources
        self.intake = intake
        assignments = HoldingQueueAssignments(resources, intake.parts.flow)
    }

    private var flow: FlowState { intake.parts.flow }
    private var lines: WaitingLines { intake.parts.lines }

    /// Asks for a holding queue for a line that waits in an overflow queue, and reports the reply to the scheduler.
    func reserve(for key: LineKey) async {
        var isGranted = false
        do {
            isGranted = try await assignments.assignmentIfFree(of: key, usesReserve: true) != nil
        } catch {
            troubles.note("parking tasks", error, isBypassed: true)
        }
        pool.runners.send(.reserved(key, isGranted: isGranted))
    }

    /// Queues messages to be parked, and returns at once.
    func park(_ entries: [PriorityDispatch.Entry], in key: LineKey, isPromotion: Bool = false) {
        broker.movingCount.add(entries.count, ordering: .relaxed)
        let isRunning = backlog.withLock { backlog in
            backlog.entries += entries.map { ($0, key, isPromotion) }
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

    private func takeBatch() -> [Request] {
        backlog.withLock { backlog in
            let batch = Array(backlog.entries.prefix(Self.batchSize))
            backlog.entries.removeFirst(batch.count)
            backlog.isRunning = !batch.isEmpty
            return batch
        }
    }

    /// Passes a batch through the gates, and returns the messages that none of them has stopped.
    private func applyGates(to batch: [Request]) async -> [Message] {
        var messages: [Message] = []
        for (entry, key, isPromotion) in batch {
            guard let run = intake.slotlessRun(of: entry, lane: key.lane) else {
                broker.giveBack(Delivery(entry, lane: pool.lanes[key.lane]))
                reportNotParked(in: key)
                continue
            }
            if await passGates(run, into: key.line) {
                messages.append(Message(entry: entry, run: run, key: key, isPromotion: isPromotion, destination: key))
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
        let remaining = await attempt(messages.map(announce))
        guard !remaining.isEmpty else { return }
        // A partition's later messages must not pass these.
        guard pool.alarm.isActive, !lane.isPartition else { return await retry(remaining) }
        finishBlockedMove(of: remaining.count, in: lane) { await self.retry(remaining) }
    }

    private func retry(_ messages: [Message]) async {
        var remaining = messages
        var backoff = Backoff(from: .milliseconds(100), to: .seconds(5))
        while !remaining.isEmpty {
            await backoff.sleep(clock)
            remaining = await attempt(remaining)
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
            let entries = messages.map { item in
                var entry = item.entry
                entry.passed = item.run.state.withLock(\.passed)
                return entry
            }
            lines.add(.parkingFailed(key, entries), to: pool.lanes[key.lane])
        }
    }

    /// Publishes the copies, and acknowledges the messages whose copies have arrived.
    ///
    /// - Returns: The messages that the broker may or may not have accepted.
    private func publish(_ messages: [Message]) async throws -> [Message] {
        var messages = messages
        let assigned = try await assignHoldingQueues(to: &messages)
        // The messages are grouped, because a broker takes the messages of one queue together.
        let candidates = OrderedDictionary(grouping: messages, by: \.destination).values.flatMap { $0 }

        var unsent: [Message] = []
        var sent: [Message] = []
        var unparkable: [(Message, any Error)] = []
        var copies: [(BrokerMessage, QueueSettings)] = []
        for (item, token) in zip(candidates, await resources.tokens.tokens(ofMoved: candidates.map(\.run))) {
            let queue = item.delivery.lane.queue
            await celery.note(item.run.message, in: .holdingQueue, for: Self.watchRecordLifetime)
            var copy: BrokerMessage
            do {
                copy = try item.copy?.repeated ?? firstCopy(of: item, token: token)
            } catch {
                guard ErrorKind(error) == .final else { throw error }
                unparkable.append((item, error))
                continue
            }
            copy.routingKey = ParkedMessage.holdingQueue(assigned[item.destination]?.holdingQueue ?? 0, of: queue.name)
            unsent.append(item)
            sent.append(item)
            sent[sent.count - 1].copy = copy
            copies.append((copy, queue))
        }
        let failures = try await flow.holdingQueues.put(copies)
        if let failure = failures.first { troubles.note("parking tasks", failure.error, isBypassed: true) }

        let failed = Set(failures.map(\.index))
        let confirmed = sent.indices.filter { !failed.contains($0) }.map { sent[$0] }
        for (destination, messages) in OrderedDictionary(grouping: confirmed, by: \.destination) {
            if let assignment = assigned[destination] { await acknowledge(messages, parkedUnder: assignment) }
        }
        outbox.flush()

        let kept = failures.filter { index, error in
            mayKeep(sent[index], after: error, isFirstAttempt: unsent[index].copy == nil)
        }
        keepInMemory(kept.map { sent[$0.index] })

        let refused = failures.filter { ErrorKind($0.error) == .final }
        unparkable += refused.map { (sent[$0.index], $0.error as any Error) }
        for (item, error) in unparkable { await handleUnparkable(item, error) }
        return failed.subtracting(kept.map(\.index)).subtracting(refused.map(\.index)).sorted().map { sent[$0] }
    }

    /// Handles a message of which no copy can ever be published. It waits in memory, unless it belongs to a partition.
    private func handleUnparkable(_ item: Message, _ error: any Error) async {
        guard item.delivery.lane.isPartition else { return keepInMemory([item]) }
        await intake.parts.verdicts.handle(item.run, .refuse(.cannotStart(item.run, because: error)))
        reportNotParked(in: item.key)
    }

    /// Whether a message may stay in memory after its copy has failed. A first attempt that was denied has left no copy.
    private func mayKeep(_ item: Message, after error: BrokerError, isFirstAttempt: Bool) -> Bool {
        guard let copy = item.copy, !item.delivery.lane.isPartition else { return false }
        if isFirstAttempt, error.kind == .denied { return true }
        return resources.tokens.takeBack(item.run, from: copy, after: error, isFirstAttempt: isFirstAttempt)
    }

    /// Sets the destination of each new message, and returns the holding queues by destination. A repeated copy goes
    /// where the first one went.
    private func assignHoldingQueues(to messages: inout [Message]) async throws -> [LineKey: Assignment] {
        var assigned: [LineKey: Assignment] = [:]
        var chosen: [LineKey: Assignment] = [:]
        for index in messages.indices {
            let item = messages[index]
            guard item.copy == nil, !item.isPromotion else {
                if assigned[item.destination] == nil {
                    assigned[item.destination] = try await assignments.assignment(of: item.destination)
                }
                continue
            }

            if chosen[item.key] == nil { chosen[item.key] = try await assignments.destination(of: item.key) }
            guard let assignment = chosen[item.key] else { continue }
            assigned[assignment.key] = assigned[assignment.key] ?? assignment
            messages[index].destination = assignment.key
            if assignment.key != item.key { messages[index].overflowTime = nextOverflowTime() }
        }
        return assigned
    }

    private func nextOverflowTime() -> Int64 {
        lastOverflowTime.withLock { time in
            time = max(time + 1, clock.wallTime)
            return time
        }
    }

    private func firstCopy(of item: Message, token: MessageToken?) throws -> BrokerMessage {
        var headers = item.run.waitingHeaders(clock)
        headers[ParkedMessage.lineHeader] = .string(item.destination.line.text)
        if item.destination != item.key {
            headers[ParkedMessage.overflowHeader] = OverflowMessage.header(of: item.key.line, time: item.overflowTime)
        }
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

    /// Acknowledges and lists the messages whose copies are in the holding queue, and notifies the scheduler.
    private func acknowledge(_ messages: [Message], parkedUnder assignment: Assignment) async {
        let destination = assignment.key
        let holdingQueue = assignment.holdingQueue
        if clock.now >= assignment.time.advanced(by: Self.maxArrivalTime) {
            await reopen(destination, holdingQueue: holdingQueue)
        }
        let info = TaskInfo(context: context)
        for item in messages {
            outbox.append(Outbox.Item(item.run, .acknowledge))
            lines.listing.add(item.run.message.id, to: destination) { info.kept(item.run.message) }
        }
        pool.noteLines(in: pool.lanes[destination.lane])

        for (key, messages) in OrderedDictionary(grouping: messages, by: \.key) {
            if key == destination {
                pool.runners.send(.parked(key, count: messages.count, holdingQueue: holdingQueue))
            } else {
                let positions = messages.map { OverflowIndex.Position(of: $0.entry, time: $0.overflowTime) }
                pool.runners.send(.overflowed(key, positions, holdingQueue: holdingQueue))
            }
        }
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
