import CeleryProtocol
import ChardAMQP
import Logging
import Synchronization

/// Letting messages wait in the broker until their line moves. They go there in batches, in the order in which they came.
extension FlowKeeper {
    /// One on its way to a waiting room.
    struct Parking: Sendable {
        var delivery: Delivery
        var line: FlowLine
        /// Of the line's slots; 0: nobody begins.
        var limit: Int
        var headers: CeleryMap
    }

    /// Of what goes in one step, the lines of one queue.
    private struct Group: Hashable {
        var lane: Int
        var line: FlowLine
    }

    private static let perStep = 500

    /// Takes the message off the worker; it needs no slot from now on.
    func letWait(_ delivery: Delivery, _ message: TaskMessage, _ line: FlowLine, _ store: FlowStore, limit: Int = 0) {
        broker.movingCount.add(1, ordering: .relaxed)
        pool.runners.finished(lane: delivery.lane.index)
        var headers: CeleryMap = [:]
        // Nobody else would tell monitors of it before it begins.
        if events.isEnabled, message.retries == 0, !message.isTold {
            events.received(message, from: delivery.lane.queue.name)
            headers[TaskMessage.toldHeader] = true
        }
        if gate.park(Parking(delivery: delivery, line: line, limit: limit, headers: headers)) { startParking(store) }
    }

    /// Lets later messages go to their rooms without waiting for this one. To be called for each that a runner has taken, before
    /// anything that may take long; a second call does nothing.
    @inline(__always)
    func releasePlace(of delivery: Delivery) {
        guard let ticket = delivery.ticket, gate.releasePlace(ticket), let store = gate.store else { return }
        startParking(store)
    }

    /// From now on, if any message may have to wait: other workers are not to pay for that.
    func keepOrderIfNeeded() {
        let hasLimit = pool.lanes.all.contains { $0.tasks.values.contains { $0.rules.flow?.concurrency != nil } }
        if hasLimit || !gate.book.isEmpty { pool.runners.issueTickets { [gate] in gate.reservePlace() } }
    }

    private func startParking(_ store: FlowStore) {
        Task {
            while case let all = gate.takeParking(Self.perStep), !all.isEmpty {
                await park(all, store)
                broker.movingCount.subtract(all.count, ordering: .releasing)
            }
        }
    }

    private func park(_ all: [Parking], _ store: FlowStore) async {
        var left = all.sorted {
            ($0.delivery.lane.index, $0.delivery.frame.deliveryTag) < (
                $1.delivery.lane.index, $1.delivery.frame.deliveryTag
            )
        }
        var pause = Duration.milliseconds(100)
        while true {
            do {
                left = try await put(left, store)
            } catch {
                troubles.note("letting \(left.count) messages wait for their turn", error)
            }
            // What came over a connection that is gone, the broker delivers again.
            left.removeAll { !$0.delivery.isCurrent }
            guard !left.isEmpty else { return }
            try? await Task.sleep(for: pause)
            pause = min(pause * 2, .seconds(5))
        }
    }

    /// - Returns: Those that are not there.
    private func put(_ all: [Parking], _ store: FlowStore) async throws -> [Parking] {
        var rooms: [Group: Int] = [:]
        for one in all {
            let group = Group(lane: one.delivery.lane.index, line: one.line)
            if rooms[group] == nil {
                rooms[group] = try await store.room(of: one.line, in: one.delivery.lane.queue.name)
            }
        }
        func room(_ one: Parking) -> Int { rooms[Group(lane: one.delivery.lane.index, line: one.line)] ?? 0 }
        let failures = try await gate.rooms.put(all.map { ($0, room($0)) })
        let refused = Set(failures.map(\.index))
        if let failure = failures.first { troubles.note("letting messages wait for their turn", failure.error) }
        let there = all.enumerated().filter { !refused.contains($0.offset) }.map(\.element)
        var limits: [Group: Parking] = [:]
        for one in there { limits[Group(lane: one.delivery.lane.index, line: one.line)] = one }
        for one in limits.values { try await store.parked(in: room(one), one.line, of: one.delivery.lane.queue.name) }
        for one in there { outbox.append(one.delivery, .acknowledge) }
        outbox.flush()
        // A slot may have become free while they went there.
        for one in limits.values where one.limit > 0 {
            takeTurns(one.delivery.lane)
            slots.leave(FlowHold.Slot(token: "", line: one.line, limit: one.limit), one.delivery.lane)
        }
        return refused.map { all[$0] }
    }

    /// Consumes the queue of those whose turn it is, beside the lane's own.
    func takeTurns(_ lane: Lane) {
        guard !lane.takesTurns.exchange(true, ordering: .relaxed) else { return }
        broker.submit(.adjust(lane))
    }
}
