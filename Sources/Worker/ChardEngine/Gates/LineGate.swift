import CeleryProtocol
import ChardIO
import Synchronization

/// Lets a task with `Needs` pass only in a turn of its line, and hands it that turn's permit.
struct LineGate: Gate {
    let lines: WaitingLines
    let classifier: Classifier

    @inline(__always)
    func applies(to run: TaskRun) -> Bool { classifier.applies(to: run) }

    func check(_ run: TaskRun) async throws -> Verdict {
        var needs = run.delivery.needs
        if needs?.line.isPause ?? true {
            switch try await classifier.needs(of: run) {
            case .success(let classified): needs = classified
            case .failure(let problem): return .refuse(.impossibleCost(run, problem))
            }
        }
        guard let needs else { return .pass }

        var permit = Permit()
        var refusal: Scheduler.Refusal?
        if !lines.hasTurns {
            refusal = await acquireAlone(needs, &permit, for: run.delivery)
        } else if let turn = run.delivery.turn, turn.key.line == needs.line {
            permit = turn.takePermit()
            // The turn did not know the cost of a parked message.
            if let rules = run.holds?.rules {
                refusal = await lines.permits.charge(needs.cost, of: needs.line, rules, &permit)
            }
        } else {
            return .wait(.inLine(needs))
        }

        let slot = permit.slot.take()
        run.holds?.update { $0.slot = slot }
        run.state.withLock { [permit] in $0.rare.permit = permit }
        if let refusal { return .wait(.inLine(needs, refusal)) }
        if lines.hasTurns { run.holds?.update { $0.throttle = needs.line.keyed?.throttle } }
        return .pass
    }

    /// Acquires a permit in an engine without turns. A test's task runs alone and at once, so only its concurrency
    /// limit applies.
    private func acquireAlone(
        _ needs: Needs,
        _ permit: inout Permit,
        for delivery: Delivery
    ) async -> Scheduler.Refusal? {
        let lane = delivery.lane
        var line = needs.line
        if var keyed = line.keyed {
            keyed.throttle = nil
            line = .keyed(keyed)
        }
        let request = Scheduler.Request(key: LineKey(lane: lane.index, line: line), isFirst: delivery.isTurn)
        return await lines.permits.acquire(request, &permit, in: lane)
    }
}
