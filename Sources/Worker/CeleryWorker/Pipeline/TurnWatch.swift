import ChardIO
import Synchronization

/// Keeps a busy worker from blocking a concurrency limit. A message from the turn queue has a slot of the limit, so it
/// should not wait here while another worker could run it.
///
/// A worker on which such a message waits stops consuming the turn queue, unless it is the last consumer.
struct TurnWatch {
    private static let interval = Duration.milliseconds(250)

    /// By lane, the delivery tag of the turn that was waiting at the last look.
    private var waiting: [Int: UInt64] = [:]
    private var nextLook = MonotonicTime(nanoseconds: 0)

    /// Returns when it wants to be called again.
    mutating func turn(_ now: MonotonicTime, _ loop: ConsumerLoop) -> MonotonicTime {
        guard !loop.turning.isEmpty || !loop.yielding.isEmpty else { return .distantFuture }
        guard now >= nextLook else { return nextLook }
        nextLook = now.advanced(by: Self.interval)
        guard let connection = loop.session.connection, !loop.isDraining, !connection.isInterrupted else {
            return .distantFuture
        }
        do throws(BrokerError) {
            for lane in loop.parts.pool.consumed { try look(at: lane, loop, connection) }
        } catch {
            loop.session.lose(error)
        }
        // A delivery wakes the thread anyway.
        return waiting.isEmpty && loop.yielding.isEmpty ? .distantFuture : nextLook
    }

    private mutating func look(
        at lane: Lane,
        _ loop: ConsumerLoop,
        _ connection: any BrokerConnection
    ) throws(BrokerError) {
        let runners = loop.parts.pool.runners
        if loop.yielding.contains(lane.index) {
            // Messages may have been on their way when the consumer was cancelled.
            loop.giveBackTurns(lane)
            if runners.hasFreeSlot(lane: lane.index) { return try loop.resumeTurns(lane, connection) }
            // Two busy workers may have stopped at the same moment.
            if try consumers(of: lane, connection) == 0 { try loop.resumeTurns(lane, connection) }
            return
        }
        let (before, first) = (waiting[lane.index], runners.firstTurn(lane: lane.index))
        waiting[lane.index] = first
        guard first != nil, first == before else { return }
        guard loop.turning.contains(lane.index), try consumers(of: lane, connection) > 1 else { return }
        waiting[lane.index] = nil
        try loop.yieldTurns(lane, connection)
    }

    private func consumers(of lane: Lane, _ connection: any BrokerConnection) throws(BrokerError) -> Int {
        do throws(BrokerError) {
            let queue = ParkedMessage.turns(of: lane.queue.name)
            return try connection.withQueues { (queues) throws(BrokerError) in try queues.status(of: queue).consumers }
        } catch  where !error.endsConnection || connection.isInterrupted {
            return 0
        }
    }
}
