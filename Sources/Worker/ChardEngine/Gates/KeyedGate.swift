import CeleryProtocol
import ChardIO
import Synchronization

/// `LineGate` for a task with a throttle, fairness or a named concurrency limit.
struct KeyedGate: Gate {
    /// A fetched message waits at the head of its line for this long at most, well below RabbitMQ's `consumer_timeout`.
    private static let longestHold = Duration.seconds(600)

    let lines: WaitingLines
    let keys: FlowKeys

    private var permits: KeyedPermits { lines.permits.keyed }

    @inline(__always)
    func applies(to run: TaskRun) -> Bool { run.holds?.rules.isKeyed == true }

    func check(_ run: TaskRun) async throws -> Verdict {
        guard let rules = run.holds?.rules else { return .pass }
        let (lane, call) = (run.delivery.lane, run.delivery.turn)
        let hasRateLimit = permits.rates.limit(of: run.known) != nil
        if let rule = rules.fair { try await noteFairness(rule, of: run) }
        let isOnlyFair = !hasRateLimit && rules.throttle == nil && rules.concurrency == nil
        if isOnlyFair, lines.table.isEmpty || call?.key.line.keyed != nil || !lane.readsAhead.load(ordering: .relaxed) {
            return .pass
        }
        let cost: Int
        switch try await keys.cost(of: run) {
        case .success(let number): cost = number
        case .failure(let problem): return .refuse(.impossibleCost(run, problem))
        }
        // A test's task runs alone and at once, but keeps to its concurrency limit.
        guard lines.resources.embedding?.hasOneMessage != true else {
            return try await LineGate(lines: lines, keys: keys).check(run)
        }
        let line = try await keys.keyedLine(of: run, rules, hasRateLimit: hasRateLimit)
        let key = LineKey(lane: lane.index, line: .keyed(line))
        let isCalled = call?.key == key
        if !isCalled, !lane.isPartition, lines.isWaiting(key.line, in: lane), !lines.isBypassed(key.line, in: lane) {
            return .wait(.inLine(key.line))
        }
        guard !isOnlyFair else { return .pass }
        let turn =
            call.flatMap { isCalled ? $0 : nil }
            ?? Turn(key, WaitingLine(), lines.table.scale(of: key), at: lines.clock.now)
        if lane.isPartition {
            return try await lines.partitions.check(run, needing: line.resources) { since in
                try await acquire(for: run, line, turn, cost: cost, isFirst: true, since: since)
            }
        }
        guard let obstacle = try await acquire(for: run, line, turn, cost: cost, isFirst: isCalled) else {
            return .pass
        }
        guard isCalled, obstacle.time <= Self.longestHold else { return .wait(.inLine(key.line)) }
        let end = lines.clock.now.advanced(by: obstacle.time + ThrottleRequest.patience)
        lines.table.update(key) { $0.head = (cost, end) }
        return .wait(.here(min(obstacle.time, .milliseconds(250))))
    }

    private func noteFairness(_ rule: Fairness, of run: TaskRun) async throws {
        let (lane, call) = (run.delivery.lane, run.delivery.turn)
        if try await call?.key.line.keyed?.fair != nil ? true : keys.isActive(rule, for: run) {
            lines.pool.noteFairness(in: lane)
        }
        guard let call, let weight = call.key.line.keyed?.fair.map(rule.weight), weight != call.share.weight else {
            return
        }
        lines.table.update(call.key) { $0.weight = weight }
    }

    /// Hands all permits to the run, or gives all back.
    private func acquire(
        for run: TaskRun,
        _ line: KeyedLine,
        _ turn: Turn,
        cost: Int,
        isFirst: Bool,
        since: MonotonicTime? = nil
    ) async throws -> KeyedPermits.Obstacle? {
        guard let holds = run.holds else { return nil }
        defer { lines.releaseUnused(turn) }
        let (known, lane) = (run.known, run.delivery.lane)
        let obstacle = try await permits.acquire(
            line,
            turn,
            known,
            holds.rules,
            in: lane,
            cost: cost,
            isKnown: isFirst,
            since: since
        )
        guard obstacle == nil else { return obstacle }
        let (slot, token, _) = turn.state.withLock { ($0.slot.take(), $0.token.take(), $0.budget.take()) }
        holds.update { ($0.slot, $0.throttle) = (slot, line.throttle) }
        run.state.withLock { $0.rateToken = token }
        return nil
    }
}
