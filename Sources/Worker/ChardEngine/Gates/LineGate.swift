import CeleryProtocol
import ChardIO
import Synchronization

/// Takes a token of the task's rate limit and a slot of its concurrency limit, or sends the task to a line.
struct LineGate: Gate {
    let lines: WaitingLines
    let keys: FlowKeys

    private var rates: RateLimits { lines.permits.rates }

    @inline(__always)
    func applies(to run: TaskRun) -> Bool {
        run.holds?.rules.isKeyed != true && (run.holds?.rules.concurrency != nil || rates.limit(of: run.known) != nil)
    }

    func check(_ run: TaskRun) async throws -> Verdict {
        let (lane, turn, rule) = (run.delivery.lane, run.delivery.turn, run.holds?.rules.concurrency)
        var line: FlowLine?
        if let rule { line = try await keys.line(of: run, rule) }
        if lane.isPartition { return try await checkPartition(run, line, limit: rule?.limit ?? 0) }
        let reserved = run.holds?.current.turn.flatMap { $0.line == line ? $0.token : nil }
        let isFirst = reserved != nil || turn?.key.line == line
        if let line, !isFirst, lines.isWaiting(line, in: lane) { return .wait(.inLine(line)) }
        if let rate = rates.limit(of: run.known) {
            if turn?.takeToken(of: rate) != true {
                let (own, due) = (run.line(of: rate), FlowLine.rate(task: rate.task, isDue: true))
                let isBehind = turn?.key.line != own && [own, due].contains { lines.isWaiting($0, in: lane) }
                guard !isBehind, await rates.take(rate) == nil else { return .wait(.inLine(own)) }
            }
            run.state.withLock { $0.rateToken = rate }
        }
        guard let line, let rule else { return .pass }
        if let slot = turn?.takeSlot(of: line) {
            run.holds?.update { $0.slot = slot }
            return .pass
        }
        switch try await takeSlot(run, line, limit: rule.limit, isFirst: isFirst, reserved: reserved) {
        case .taken:
            if reserved != nil { run.holds?.update { $0.turn = nil } }
            return .pass
        case .notNow: return .wait(.here(.milliseconds(500)))
        case .full, .behind, .unknown: return .wait(.inLine(line))
        }
    }

    private func takeSlot(
        _ run: TaskRun,
        _ line: FlowLine,
        limit: Int,
        isFirst: Bool,
        reserved: String? = nil
    ) async throws -> SlotAcquisition {
        let slots = lines.permits.slots
        return try await slots.take(line, in: run.delivery.lane, limit: limit, isFirst: isFirst, reserved: reserved) {
            slot in
            run.holds?.update { $0.slot = slot }
        }
    }

    private func checkPartition(_ run: TaskRun, _ line: FlowLine?, limit: Int) async throws -> Verdict {
        let rate = rates.limit(of: run.known)
        let resources = [rate.map { FlowLine.rate(task: $0.task) }, line].compactMap(\.self)
        return try await lines.partitions.check(run, needing: resources) { since in
            if let rate {
                if let wait = await rates.take(rate, waitingSince: since) {
                    return .init(resource: .rate(task: rate.task), time: wait)
                }
                run.state.withLock { $0.rateToken = rate }
            }
            guard let line, try await takeSlot(run, line, limit: limit, isFirst: true) != .taken else { return nil }
            return .init(resource: line, time: .zero, isSlot: true)
        }
    }
}

extension TaskRun {
    /// Delayed tasks have a line of their own, which is always parked. They would otherwise block other due tasks.
    func line(of rate: RateLimits.Limit) -> FlowLine {
        let isFromQueue = delivery.frame.origin == .queue && !delivery.isTurn
        return .rate(task: rate.task, isDue: message.eta != nil && (known.rules.parksForRate || !isFromQueue))
    }
}
