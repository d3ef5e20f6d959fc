import CeleryProtocol
import ChardIO
import ChardServices
import ChardStores
import Logging
import OrderedCollections
import Synchronization

/// Parks messages in holding queues, in batches and in the order of their arrival, and fetches them from there.
final class Parking: EngineComponent {
    /// A message that is to be parked.
    struct Message: Sendable {
        var run: TaskRun
        var line: FlowLine
        /// Whether monitors have been told of it.
        var isTold = false
        /// What was last sent for it.
        var copy: BrokerMessage?

        var delivery: Delivery { run.delivery }
        /// A partition's message must not start from a line.
        var mayStay: Bool { copy == nil && !delivery.lane.isPartition }
        var key: LineKey { LineKey(lane: delivery.lane.index, line: line) }
    }

    /// A line's holding queue, and when the store has last been asked for it.
    private typealias Assignments = [LineKey: (holdingQueue: Int, time: MonotonicTime)]

    private static let perStep = 500
    /// An assignment is used again for this long, which is well within the time that the line stays open.
    private static let assignmentTime = HoldLimits.openAfterArrival / 2

    let resources: EngineResources
    let listing = ParkedTaskListing()
    private let flow: FlowState
    private let table: LineTable
    private let rates: RateLimits
    private let assignments = Mutex(Assignments())

    init(_ resources: EngineResources, _ flow: FlowState, _ table: LineTable, _ rates: RateLimits) {
        self.resources = resources
        self.flow = flow
        self.table = table
        self.rates = rates
    }

    /// The line must count them as on their way already. The caller holds the table's lock, so this only queues them.
    func park(_ runs: some Collection<TaskRun>, in line: FlowLine) {
        broker.movingCount.add(runs.count, ordering: .relaxed)
        for run in runs where flow.park(Message(run: run, line: line)) { startParking() }
    }

    /// Lets later messages be parked without waiting for this one. A second call does nothing.
    @inline(__always)
    func releasePlace(of delivery: Delivery) {
        if let ticket = delivery.ticket, flow.releasePlace(ticket) { startParking() }
    }

    /// Starts tracking the order of arrival if a limit or a pause may park a message. Other workers avoid that cost.
    func keepOrderIfNeeded() {
        let rules = pool.lanes.all.lazy.flatMap(\.tasks.values).compactMap(\.rules.flow)
        let hasLimit = rules.contains { $0.concurrency != nil || $0.throttle != nil }
        if hasLimit || rates.mayApply(in: pool.lanes.all) || !flow.overrides.isEmpty { keepOrder() }
    }

    func keepOrder() {
        // A partition's message may wait at a gate for long, and is alone in its lane.
        pool.runners.issueTickets { [flow, lanes = pool.lanes] in lanes[$0].isPartition ? nil : flow.reservePlace() }
    }

    func fetch(from holdingQueue: Int, of lane: Lane) async -> Fetches.Reply {
        let name = ParkedMessage.holdingQueue(holdingQueue, of: lane.queue.name)
        do throws(BrokerError) {
            try await flow.holdingQueues.prepareFetch(from: name, like: lane.queue)
        } catch {
            troubles.note("fetching a parked task", error, isBypassed: true)
            return .unavailable
        }
        return await broker.fetch(from: name, lane: lane)
    }

    // MARK: Batches

    private func startParking() {
        clock.spawn { [self] in
            while case let all = flow.takeParking(Self.perStep), !all.isEmpty {
                await park(all)
                broker.movingCount.subtract(all.count, ordering: .releasing)
            }
        }
    }

    private func park(_ all: [Message]) async {
        var left = all.map(announced).sorted {
            ($0.key.lane, $0.delivery.frame.deliveryTag) < ($1.key.lane, $1.delivery.frame.deliveryTag)
        }
        var delays = Backoff(from: .milliseconds(100), to: .seconds(5))
        while true {
            // The broker redelivers the messages of a closed connection.
            for one in left where !one.delivery.isCurrent { table.update(one.key) { $0.parkingCount -= 1 } }
            left.removeAll { !$0.delivery.isCurrent }
            guard !left.isEmpty else { return }
            do {
                left = try await put(left)
            } catch {
                troubles.note("parking tasks", error, isBypassed: true)
                keepInMemory(left.filter(\.mayStay))
                left.removeAll(where: \.mayStay)
            }
            if !left.isEmpty { await delays.sleep(clock) }
        }
    }

    /// As under Celery, they then fill the prefetch window. But they still start, also while Redis is unavailable.
    private func keepInMemory(_ all: [Message]) {
        guard !all.isEmpty else { return }
        table.stopParking(for: .seconds(10))
        let isDraining = broker.isDraining.load(ordering: .relaxed)
        for one in all {
            table.update(one.key) { line in
                line.parkingCount -= 1
                if !isDraining { line.hold(one.run, until: clock.now) }
            }
            if isDraining { broker.giveBack(one.delivery) }
        }
    }

    /// - Returns: The messages that the broker may or may not have accepted.
    private func put(_ all: [Message]) async throws -> [Message] {
        // A broker takes the messages of one queue together.
        let groups = OrderedDictionary(grouping: all, by: \.key)
        let sorted = groups.values.flatMap { $0 }
        var (all, assigned) = (sorted, Assignments())
        for key in groups.keys { assigned[key] = try await assignment(of: key) }
        var copies: [(BrokerMessage, QueueSettings)] = []
        for (index, token) in await resources.tokens.tokens(ofMoved: all.map(\.run)).enumerated() {
            let (one, queue) = (all[index], all[index].delivery.lane.queue)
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
        headers[ParkedMessage.lineHeader] = .string(one.line.text)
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
        let (now, queue) = (clock.now, pool.lanes[key.lane].queue.name)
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
            listing.add(one.run.message.id, to: key) { info.kept(one.run.message) }
        }
        pool.noteLines(in: pool.lanes[key.lane])
        table.update(key) { line in
            line.parkingCount -= messages.count
            guard !pool.lanes[key.lane].isPartition else { return }
            (line.holdingQueue, line.arrivals) = (assignment.holdingQueue, line.arrivals + 1)
            // Another worker may have freed a slot before the line was open.
            if line.arrivals == 1 { line.unblock() }
        }
    }

    /// The line may have been closed meanwhile. If this fails, the search of closed holding queues finds the messages.
    private func reopen(_ key: LineKey, _ holdingQueue: Int) async {
        let queue = pool.lanes[key.lane].queue.name
        await retrier.briefly("recording parked tasks") { [flow] in
            try await flow.lines.parked(in: holdingQueue, key.line, of: queue, isHeld: false)
        }
    }
}
