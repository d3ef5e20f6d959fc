import CeleryProtocol
import ChardIO
import Logging
import OrderedCollections
import Synchronization

/// Parks messages in holding queues, in batches and in the order of their arrival.
final class Parking: EngineComponent {
    /// A message that is to be parked.
    struct Message: Sendable {
        var run: TaskRun
        var line: FlowLine
        /// The line's concurrency limit; 0 for a pause.
        var limit: Int
        var headers: CeleryMap
        /// What was last sent for it.
        var copy: BrokerMessage?

        var delivery: Delivery { run.delivery }
    }

    /// The messages of a batch that share a queue and a line.
    private struct Group: Hashable {
        var lane: Int
        var line: FlowLine
    }

    private static let perStep = 500

    let resources: EngineResources
    private let flow: FlowState
    private let slots: FlowSlots

    init(_ resources: EngineResources, _ flow: FlowState, _ slots: FlowSlots) {
        (self.resources, self.flow, self.slots) = (resources, flow, slots)
    }

    func park(_ run: TaskRun, in line: FlowLine, limit: Int) {
        let (delivery, message) = (run.delivery, run.message)
        broker.movingCount.add(1, ordering: .relaxed)
        var headers = run.waitingHeaders(clock)
        headers[ParkedMessage.lineHeader] = .string(line.text)
        headers[ParkedMessage.turnHeader] = .null
        // Monitors would otherwise not see it until it starts.
        if events.isEnabled, message.retries == 0, !message.isTold {
            events.received(message, from: delivery.lane.queue.name)
            headers[TaskMessage.toldHeader] = true
        }
        if flow.park(Message(run: run, line: line, limit: limit, headers: headers)) { startParking() }
    }

    /// Lets later messages be parked without waiting for this one. A second call does nothing.
    @inline(__always)
    func releasePlace(of delivery: Delivery) {
        if let ticket = delivery.ticket, flow.releasePlace(ticket) { startParking() }
    }

    /// Starts tracking the order of arrival if any message may be parked. Other workers avoid that cost.
    func keepOrderIfNeeded() {
        let hasLimit = pool.lanes.all.contains { $0.tasks.values.contains { $0.rules.flow?.concurrency != nil } }
        guard hasLimit || !flow.overrides.isEmpty else { return }
        // A partition's message may wait at a gate for long, and is alone in its lane.
        pool.runners.issueTickets { [flow, lanes = pool.lanes] in lanes[$0].isPartition ? nil : flow.reservePlace() }
    }

    private func startParking() {
        guard let store = flow.store else { return }
        clock.spawn { [self] in
            while case let all = flow.takeParking(Self.perStep), !all.isEmpty {
                await park(all, store)
                broker.movingCount.subtract(all.count, ordering: .releasing)
            }
        }
    }

    private func park(_ all: [Message], _ store: any HoldStore) async {
        var left = all.sorted {
            ($0.delivery.lane.index, $0.delivery.frame.deliveryTag) < (
                $1.delivery.lane.index, $1.delivery.frame.deliveryTag
            )
        }
        var delays = Backoff(from: .milliseconds(100), to: .seconds(5))
        while true {
            do {
                left = try await put(left, store)
            } catch {
                troubles.note("parking \(left.count.counted("task"))", error)
            }
            // The broker redelivers the messages of a closed connection.
            left.removeAll { !$0.delivery.isCurrent }
            guard !left.isEmpty else { return }
            await delays.sleep(clock)
        }
    }

    /// - Returns: The messages that the broker did not accept.
    private func put(_ all: [Message], _ store: any HoldStore) async throws -> [Message] {
        var all = all
        var holdingQueues: [Group: Int] = [:]
        for one in all {
            let group = Group(lane: one.delivery.lane.index, line: one.line)
            if holdingQueues[group] == nil {
                holdingQueues[group] = try await store.holdingQueue(of: one.line, in: one.delivery.lane.queue.name)
            }
        }
        func holdingQueue(_ one: Message) -> Int {
            holdingQueues[Group(lane: one.delivery.lane.index, line: one.line)] ?? 0
        }
        var copies: [(BrokerMessage, QueueSettings)] = []
        for (index, token) in await resources.tokens.tokens(ofMoved: all.map(\.run)).enumerated() {
            let one = all[index]
            var copy =
                try one.copy?.repeated
                ?? one.delivery.copy(at: context, adding: one.headers, token: token, mayExpire: false)
            copy.routingKey = ParkedMessage.holdingQueue(holdingQueue(one), of: one.delivery.lane.queue.name)
            all[index].copy = copy
            copies.append((copy, one.delivery.lane.queue))
        }
        let failures = try await flow.holdingQueues.put(copies)
        let refused = Set(failures.map(\.index))
        if let failure = failures.first { troubles.note("parking tasks", failure.error) }
        let there = all.enumerated().filter { !refused.contains($0.offset) }.map(\.element)
        var limits: OrderedDictionary<Group, Message> = [:]
        for one in there { limits[Group(lane: one.delivery.lane.index, line: one.line)] = one }
        for one in limits.values { await record(one, in: holdingQueue(one), store) }
        for one in there { outbox.append(Outbox.Item(one.run, .acknowledge)) }
        outbox.flush()
        // A slot may have become free meanwhile.
        for one in limits.values where one.limit > 0 {
            takeTurns(one.delivery.lane)
            slots.leave(Holds.Slot(token: "", line: one.line), one.delivery.lane.queue)
        }
        return refused.map { all[$0] }
    }

    /// It does not give up with the delivery, which a broker with atomic moves has removed already.
    private func record(_ one: Message, in holdingQueue: Int, _ store: any HoldStore) async {
        var delays = Backoff(from: .milliseconds(100), to: .seconds(5))
        while true {
            do {
                return try await store.parked(in: holdingQueue, one.line, of: one.delivery.lane.queue.name)
            } catch {
                troubles.note("recording parked tasks", error)
            }
            await delays.sleep(clock)
        }
    }

    /// Also consumes the lane's turn queue.
    func takeTurns(_ lane: Lane) {
        guard !lane.takesTurns.exchange(true, ordering: .relaxed) else { return }
        broker.submit(.adjust(lane))
    }
}
