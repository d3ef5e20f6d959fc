import CeleryProtocol
import Synchronization

/// Takes one of the slots that all workers share for a task and key.
struct ConcurrencyGate: Gate {
    let flow: FlowState
    let keys: FlowKeys
    let broker: ConsumerHandle
    let clock: any EngineClock

    func applies(to run: TaskRun) -> Bool { run.holds?.rules.concurrency != nil }

    func check(_ run: TaskRun) async throws -> Verdict {
        guard let store = flow.store, let holds = run.holds, let rule = holds.rules.concurrency else { return .pass }
        let (line, lane) = (try await keys.line(of: run, rule), run.delivery.lane)
        let turn = run.delivery.isTurn ? run.message.header(ParkedMessage.turnHeader)?.stringValue : nil
        let parked = Verdict.wait(.parked(line, limit: rule.limit))
        if turn == nil, !lane.isPartition, flow.isFull(line) { return parked }
        let slot = Holds.Slot(token: TaskID.make(), line: line)
        holds.update { $0.slot = slot }
        while run.delivery.isCurrent {
            let known = flow.known
            switch try await store.take(slot.token, line, of: lane.queue.name, limit: rule.limit, turn: turn) {
            case .taken:
                holds.update { if $0.turn?.line == line { $0.turn = nil } }
                return .pass
            case .full where !lane.isPartition:
                holds.update { $0.slot = nil }
                flow.noteFull(line)
                return parked
            case .unknown: try await flow.open(lane.queue.name, known: known)
            case .full, .notNow:
                // A partition's message waits in place, to keep the order.
                guard lane.isPartition, !broker.isDraining.load(ordering: .relaxed),
                    !lane.isReleasing.load(ordering: .relaxed)
                else { return .wait(.here(.milliseconds(500))) }
                try? await clock.sleep(for: .milliseconds(100))
            }
        }
        return .abandon
    }
}
