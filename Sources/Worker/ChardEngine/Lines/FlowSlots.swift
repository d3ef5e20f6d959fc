import CeleryProtocol
import ChardIO
import Synchronization

/// Takes and frees the slots of concurrency limits.
final class FlowSlots: EngineComponent {
    /// For this long, a slot passes from task to task without the store. Then other queues and workers get their chance.
    private static let passingTime = Duration.milliseconds(250)

    let resources: EngineResources
    private let flow: FlowState
    private let table: LineTable
    private let waiters: LineWaiters

    init(_ resources: EngineResources, _ flow: FlowState, _ table: LineTable, _ waiters: LineWaiters) {
        (self.resources, self.flow, self.table, self.waiters) = (resources, flow, table, waiters)
    }

    /// The slots that this worker has.
    func tokens(of line: FlowLine, in lane: Lane) -> Set<String> {
        table.read(LineKey(lane: lane.index, line: line), \.slots) ?? []
    }

    /// The limit that applies now; nil if the task has none any more.
    func limit(of line: FlowLine, in lane: Lane) -> Int? {
        guard case .limit(let task, _) = line else { return nil }
        return flow.overrides.rules(of: task, lane.tasks[task]?.rules.flow).concurrency?.limit
    }

    /// - Parameter record: Gets the slot before the request, which may take effect although it fails, and nil after a refusal.
    func take(
        _ line: FlowLine,
        in lane: Lane,
        limit: Int,
        isFirst: Bool,
        reserved: String? = nil,
        record: (Holds.Slot?) -> Void
    ) async throws -> SlotAcquisition {
        guard let store = flow.store else { return .taken }
        let key = LineKey(lane: lane.index, line: line)
        var request = SlotRequest(token: TaskID.make(), line: line, queue: lane.queue.name, limit: limit)
        request.isFirst = isFirst || table.read(key) { clock.now < $0.emptyUntil } == true
        request.reserved = reserved
        record(Holds.Slot(token: request.token, line: line, taken: .init(time: clock.now, limit: limit)))
        while true {
            let known = flow.known
            let outcome = try await store.take(request)
            switch outcome {
            case .unknown:
                try await flow.open([lane.queue.name], known: known)
                continue
            case .taken:
                table.update(key) { line in
                    line.slots.insert(request.token)
                    line.limit = limit
                }
                return outcome
            case .behind(let holdingQueue):
                if !lane.isPartition { table.update(key) { $0.holdingQueue = holdingQueue } }
            case .full, .notNow: break
            }
            record(nil)
            return outcome
        }
    }

    /// Frees a slot, or keeps it for the line's next message if that can start here at once.
    func leave(_ slot: Holds.Slot, _ lane: Lane) {
        let key = LineKey(lane: lane.index, line: slot.line)
        if mayPassOn(slot, key, lane), table.update(key, { keep(slot, in: &$0) }) { return }
        free(slot, lane)
    }

    func free(_ slot: Holds.Slot, _ lane: Lane) {
        slot.fate.isFreed.store(true, ordering: .releasing)
        broker.inBackground(clock) { [self] in
            var holdingQueue: Int?
            do {
                holdingQueue = try await flow.store?.free(slot.token, slot.line, of: lane.queue.name)
            } catch {
                troubles.note("freeing a concurrency slot", error, isBypassed: true)
            }
            // The other queues first, so that they take turns.
            for other in otherQueues(in: slot.line, besides: lane) { await call(other) }
            table.update(LineKey(lane: lane.index, line: slot.line)) { line in
                // A slot that was not used has found the line empty, or could not be used here.
                let isKnownEmpty = clock.now < line.emptyUntil
                if !isKnownEmpty, !lane.isPartition { line.holdingQueue = line.holdingQueue ?? holdingQueue }
                if line.slots.remove(slot.token) != nil, slot.wasUsed { line.unblock() }
            }
            waiters.wake(slot.line, isFreed: true)
        }
    }

    /// Returns when the line has asked for a slot of its limit, unless the worker has none for it.
    private func call(_ key: LineKey) async {
        table.update(key) { $0.unblock() }
        for _ in 0..<250 {
            let canAsk = pool.runners.calls(lane: key.lane) == 0 || pool.runners.load(lane: key.lane).freeSlots > 0
            guard canAsk, table.read(key, \.isCalled) == true else { return }
            try? await clock.sleep(for: .milliseconds(1))
        }
    }

    private func keep(_ slot: Holds.Slot, in line: inout WaitingLine) -> Bool {
        guard line.hasMessages, line.spare == nil, line.slots.contains(slot.token), clock.now >= line.notBefore else {
            return false
        }
        line.spare = slot
        line.spare?.wasUsed = false
        line.unblock()
        return true
    }

    private func mayPassOn(_ slot: Holds.Slot, _ key: LineKey, _ lane: Lane) -> Bool {
        guard slot.wasUsed, isFresh(slot), table.read(key, \.hasMessages) == true else { return false }
        return slot.taken?.limit == limit(of: slot.line, in: lane) && otherQueues(in: slot.line, besides: lane).isEmpty
            && !broker.isDraining.load(ordering: .relaxed) && pool.runners.hasSlotsForAll(lane: lane.index)
    }

    func isFresh(_ slot: Holds.Slot) -> Bool {
        slot.taken.map { clock.now < $0.time.advanced(by: Self.passingTime) } ?? false
    }

    private func otherQueues(in line: FlowLine, besides lane: Lane) -> [LineKey] {
        pool.lanes.all.map { LineKey(lane: $0.index, line: line) }
            .filter { $0.lane != lane.index && table.read($0, \.hasMessages) == true }
    }
}
