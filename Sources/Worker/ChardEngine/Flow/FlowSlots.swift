import CeleryProtocol
import Logging
import Synchronization

/// Passes a free concurrency slot on to the next parked message.
final class FlowSlots: WorkerComponent {
    let context: WorkerContext
    private let flow: FlowState
    private let pool: WorkerPool
    private let broker: ConsumerHandle
    private let troubles: FailureTracker

    init(
        _ context: WorkerContext,
        _ flow: FlowState,
        _ pool: WorkerPool,
        _ broker: ConsumerHandle,
        _ troubles: FailureTracker
    ) {
        self.context = context
        self.flow = flow
        self.pool = pool
        self.broker = broker
        self.troubles = troubles
    }

    func leave(_ slot: Holds.Slot, _ queue: QueueSettings) {
        broker.inBackground(clock) { await self.resumeNext(slot, queue) }
    }

    /// The limit that applies now; nil if the task has none any more.
    func limit(of line: FlowLine, in queue: String) -> Int? {
        guard case .limit(let task, _) = line else { return nil }
        let known = pool.lanes.all.first { $0.queue.name == queue }?.tasks[task]
        return flow.overrides.rules(of: task, known?.rules.flow).concurrency?.limit
    }

    /// Frees a slot and gives one to the message that has waited longest. After a failure, the background loop does so.
    ///
    /// - Returns: Whether a message got a slot.
    @discardableResult
    func resumeNext(_ slot: Holds.Slot, _ own: QueueSettings) async -> Bool {
        guard let store = flow.store else { return false }
        let (next, line, limit) = (TaskID.make(), slot.line, limit(of: slot.line, in: own.name) ?? 0)
        var (queue, empty) = (own, Set<String>())
        do {
            // Other workers may change whose turn it is, so the attempts are bounded.
            for _ in 0..<8 {
                switch try await store.free(slot.token, line, of: queue.name, limit: limit, next: next) {
                case .none: return false
                case .holdingQueue(let holdingQueue):
                    if try await call(line, from: holdingQueue, of: queue, token: next, store) { return true }
                    // Its holding queue is empty, but another queue may have messages for the slot.
                    guard empty.insert(queue.name).inserted else { return false }
                case .queue(let name) where name == own.name: queue = own
                case .queue(let name):
                    // A slot that is reserved for a queue without consumers would block the line.
                    if try await flow.holdingQueues.isConsumed(name) {
                        queue = configuration.catalogue.queue(named: name)
                    } else {
                        try await store.skip(name, in: line)
                    }
                }
            }
        } catch {
            troubles.note("starting the next parked task", error, isBypassed: true)
            // If the message is on its way after all, it asks for a slot of its own.
            try? await store.drop(next, line)
        }
        return false
    }

    private func call(
        _ line: FlowLine,
        from holdingQueue: Int,
        of queue: QueueSettings,
        token: String,
        _ store: any HoldStore
    ) async throws -> Bool {
        func call() async throws(BrokerError) -> Bool {
            do throws(BrokerError) {
                return try await flow.holdingQueues.call(line, from: holdingQueue, of: queue, token: token)
            } catch  where error.kind == .notFound {
                return false
            }
        }
        if try await call() { return true }
        // A message may have arrived before the holding queue was closed. A later one opens it again itself.
        guard try await store.left(holdingQueue, line, of: queue.name, token: token), try await call() else {
            return false
        }
        try await store.parked(in: holdingQueue, line, of: queue.name)
        return true
    }
}
