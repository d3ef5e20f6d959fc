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
        /// Whether monitors have been told of it.
        var isTold = false
        /// What was last sent for it.
        var copy: BrokerMessage?

        var delivery: Delivery { run.delivery }
        /// A partition's message must not start from a line.
        var mayStay: Bool { copy == nil && !delivery.lane.isPartition }
    }

    /// A line's holding queue, and when the store has last been asked for it.
    private typealias Assignments = [LineKey: (holdingQueue: Int, time: MonotonicTime)]

    private typealias Leaving = (entry: PriorityDispatch.Entry, key: LineKey)

    private static let perStep = 500
    /// An assignment is used again for this long, which is well within the time that the line stays open.
    private static let assignmentTime = HoldLimits.openAfterArrival / 2

    let resources: EngineResources
    private let intake: Intake
    private let assignments = Mutex(Assignments())
    private let waiting = Mutex<(entries: Deque<Leaving>, isRunning: Bool)>(([], false))

    init(_ resources: EngineResources, _ intake: Intake) {
        self.resources = resources
        self.intake = intake
    }

    private var flow: FlowState { intake.parts.flow }
    private var lines: WaitingLines { intake.parts.lines }

    func park(_ entries: [PriorityDispatch.Entry], in key: LineKey) {
        broker.movingCount.add(entries.count, ordering: .relaxed)
        let isRunning = waiting.withLock { waiting in
            waiting.entries += entries.map { ($0, key) }
            return exchange(&waiting.isRunning, with: true)
        }
        guard !isRunning else { return }
        clock.spawn { [self] in
            while case let step = nextStep(), !step.isEmpty {
                let byLane = OrderedDictionary(grouping: await messages(of: step), by: \.key.lane)
                for (lane, messages) in byLane { await park(messages, in: pool.lanes[lane]) }
                broker.movingCount.subtract(step.count, ordering: .releasing)
            }
        }
    }

    private func nextStep() -> [Leaving] {
        waiting.withLock { waiting in
            let step = Array(waiting.entries.prefix(Self.perStep))
            waiting.entries.removeFirst(step.count)
            waiting.isRunning = !step.isEmpty
            return step
        }
    }

    /// Those that no gate takes. A partition's have passed the gates in their slot.
    private func messages(of step: [Leaving]) async -> [Message] {
        var messages: [Message] = []
        for (entry, key) in step {
            let dropsDuplicates = !key.line.isPause && key.line.keyed?.isOnlyFair != true
            guard let run = intake.slotlessRun(of: entry, lane: key.lane) else {
                broker.giveBack(Delivery(entry, lane: pool.lanes[key.lane]))
                pool.runners.send(.parked(key, count: 1, holdingQueue: nil))
                continue
            }
            if run.delivery.lane.isPartition ? true : await intake.mayMove(run, dropsDuplicates: dropsDuplicates) {
                messages.append(Message(entry: entry, run: run, key: key))
            } else {
                pool.runners.send(.parked(key, count: 1, holdingQueue: nil))
            }
        }
        return messages
    }

    private func park(_ all: [Message], in lane: Lane) async {
        var left = all.map(announced)[...]
        var delays = Backoff(from: .milliseconds(100), to: .seconds(5))
        while !left.isEmpty {
            let again = await intake.parts.mover.attemptMove(of: left.count, in: lane) { granted in
                defer { left = left.dropFirst(granted) }
                return await attempt(left.prefix(granted))
            }
            guard !again.isEmpty else { continue }
            left = (again + left)[...]
            await delays.sleep(clock)
        }
    }

    /// - Returns: The messages that have to be sent again.
    private func attempt(_ all: ArraySlice<Message>) async -> [Message] {
        var current: [Message] = []
        for one in all {
            // The broker redelivers the messages of a closed connection.
            if one.delivery.isCurrent {
                current.append(one)
            } else {
                pool.runners.send(.parked(one.key, count: 1, holdingQueue: nil))
            }
        }
        guard !current.isEmpty else { return [] }
        do {
            return try await put(current)
        } catch {
            troubles.note("parking tasks", error, isBypassed: true)
            keepInMemory(current.filter(\.mayStay))
            return current.filter { !$0.mayStay }
        }
    }

    private func keepInMemory(_ all: [Message]) {
        for (key, messages) in OrderedDictionary(grouping: all, by: \.key) {
            lines.add(.parkingFailed(key, messages.map(\.entry)), to: pool.lanes[key.lane])
        }
    }

    /// - Returns: The messages that the broker may or may not have accepted.
    private func put(_ all: [Message]) async throws -> [Message] {
        // A broker takes the messages of one queue together.
        let groups = OrderedDictionary(grouping: all, by: \.key)
        let sorted = groups.values.flatMap { $0 }
        var all = sorted
        var assigned = Assignments()
        for key in groups.keys { assigned[key] = try await assignment(of: key) }
        var copies: [(BrokerMessage, QueueSettings)] = []
        for (index, token) in await resources.tokens.tokens(ofMoved: all.map(\.run)).enumerated() {
            let one = all[index]
            let queue = all[index].delivery.lane.queue
            await celery.note(one.run.message, in: .holdingQueue, for: .seconds(90 * 86_400))
            var copy = try one.copy?.repeated ?? firstCopy(of: one, token: token)
            copy.routingKey = ParkedMessage.holdingQueue(assigned[one.key]?.holdingQueue ?? 0, of: queue.name)
            all[index].copy = copy
            copies.append((copy, queue))
        }
        let failures = try await flow.holdingQueues.put(copies)
        if let failure = failures.first { troubles.note("parking tasks", failure.error, isBypassed: true) }
        let failed = Set(failures.map(\.index))
        let there = OrderedDictionary(grouping: all.indices.filter { !failed.contains($0) }.map { all[$0] }, by: \.key)
        for (key, messages) in there { if let assignment = assigned[key] { await arrived(messages, key, assignment) } }
        outbox.flush()
        // A first attempt that was refused has left no copy.
        let refused = failures.filter { $0.error.kind == .denied && sorted[$0.index].mayStay }.map(\.index)
        keepInMemory(refused.map { all[$0] })
        return failed.subtracting(refused).sorted().map { all[$0] }
    }

    private func firstCopy(of one: Message, token: MessageToken?) throws -> BrokerMessage {
        var headers = one.run.waitingHeaders(clock)
        headers[ParkedMessage.lineHeader] = .string(one.key.line.text)
        headers[ParkedMessage.turnHeader] = .null
        if one.isTold { headers[TaskMessage.toldHeader] = true }
        return try one.run.copy(at: context, adding: headers, token: token, mayExpire: false)
    }

    /// Monitors would otherwise not see it until it starts.
    private func announced(_ one: Message) -> Message {
        let message = one.run.message
        var one = one
        one.isTold = events.isEnabled && one.run.known.rules.sendsEvents && message.retries == 0 && !message.isTold
        if one.isTold, !one.delivery.isAnnounced { events.received(message, from: one.delivery.lane.queue.name) }
        return one
    }

    private func assignment(of key: LineKey) async throws -> Assignments.Value {
        let now = clock.now
        let queue = pool.lanes[key.lane].queue.name
        if let known = assignments.withLock({ $0[key] }), now < known.time.advanced(by: Self.assignmentTime) {
            return known
        }
        let holdingQueue = try await withTimeout(.seconds(2), "asking for a holding queue", clock: clock) { [flow] in
            try await flow.lines.holdingQueue(of: key.line, in: queue)
        }
        assignments.withLock { assignments in
            if assignments.count >= 10_000 { assignments = [:] }
            assignments[key] = (holdingQueue, now)
        }
        return (holdingQueue, now)
    }

    private func arrived(_ messages: [Message], _ key: LineKey, _ assignment: Assignments.Value) async {
        if clock.now >= assignment.time.advanced(by: HoldLimits.openAfterArrival * 0.9) {
            await reopen(key, assignment.holdingQueue)
        }
        let info = TaskInfo(context: context)
        for one in messages {
            outbox.append(Outbox.Item(one.run, .acknowledge))
            lines.listing.add(one.run.message.id, to: key) { info.kept(one.run.message) }
        }
        pool.noteLines(in: pool.lanes[key.lane])
        pool.runners.send(.parked(key, count: messages.count, holdingQueue: assignment.holdingQueue))
    }

    /// The line may have been closed meanwhile. If this fails, the search of closed holding queues finds the messages.
    private func reopen(_ key: LineKey, _ holdingQueue: Int) async {
        let queue = pool.lanes[key.lane].queue.name
        await retrier.briefly("recording parked tasks") { [flow] in
            try await flow.lines.parked(in: holdingQueue, key.line, of: queue, isHeld: false)
        }
    }
}
