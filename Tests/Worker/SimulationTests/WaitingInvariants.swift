/// No slot stays free while a task could start, a line keeps its order, and no task is moved again and again.
struct WaitingInvariants {
    /// Workers look for other workers' lines once a second, and return prefetched tasks after a stall. In milliseconds.
    private static let longestIdleWait = 1250.0
    private static let step = 50.0
    /// Two for a delay, two for lines, and three for stalled workers.
    private static let mostMoves = 7

    private let scenario: Scenario
    private let ledger: Ledger.State
    private let losesConfirms: Bool

    init(_ scenario: Scenario, _ ledger: Ledger.State, losesConfirms: Bool) {
        self.scenario = scenario
        self.ledger = ledger
        self.losesConfirms = losesConfirms
    }

    var problems: [String] {
        guard scenario.focus == .waiting, !losesConfirms else { return [] }
        return scenario.calls.flatMap { call in
            [idleWait(of: call), moves(of: call), order(of: call)].compactMap(\.self)
        }
    }

    private func moves(of call: Scenario.Call) -> String? {
        let count = ledger.published[Ledger.Attempt(id: call.id, retries: 0)] ?? 0
        return count > Self.mostMoves ? "task \(call.number) was moved \(count) times" : nil
    }

    /// Only one worker keeps an order. Tasks that get their slots together may start in any.
    private func order(of call: Scenario.Call) -> String? {
        guard scenario.workers == 1, !ledger.runs.contains(where: { $0.worker > 0 }), let own = times(of: call),
            !scenario.events.contains(where: { if case .addWorker = $0.event { true } else { false } })
        else { return nil }
        let passed = scenario.calls.first { other in
            guard other.kind == call.kind, other.key == call.key, let times = times(of: other) else { return false }
            return times.sent + 0.5 < own.sent && times.start > own.start + 0.5
        }
        return passed.map { "task \(call.number) starts before task \($0.number) of its line" }
    }

    /// Nil for a delayed task.
    private func times(of call: Scenario.Call) -> (sent: Double, start: Double)? {
        guard let submission = ledger.submissions[call.number], submission.single?.countdown == nil else { return nil }
        return ledger.runs.first { $0.call.number == call.number }.map { (submission.time, $0.start) }
    }

    private func idleWait(of call: Scenario.Call) -> String? {
        guard let submission = ledger.submissions[call.number],
            let start = ledger.runs.first(where: { $0.call.number == call.number })?.start
        else { return nil }
        var waited = 0.0
        for time in stride(from: submission.time + Double(submission.single?.countdown ?? 0), to: start, by: Self.step)
        {
            waited = couldStart(call, at: time) ? waited + Self.step : 0
            if waited > Self.longestIdleWait {
                return "task \(call.number) waits beside a free slot at \(Int(time)) ms"
            }
        }
        return nil
    }

    private func couldStart(_ call: Scenario.Call, at time: Double) -> Bool {
        let rules = scenario.rules[call.kind]
        // A task that starts between two samples has used the slot too.
        let active = ledger.runs.filter { $0.start <= time + Self.step && time < $0.end ?? .infinity }
        let limit = scenario.limits(of: call.kind, at: time).range.lowerBound
        if active.count(where: { $0.call.kind == call.kind && $0.call.key == call.key }) >= limit { return false }
        let charged = ledger.runs.filter { scenario.rules[$0.call.kind].isThrottled && $0.call.key == call.key }
        if rules.isThrottled, charged.count(where: { (time - 1050...time + Self.step).contains($0.start) }) >= 2 {
            return false
        }
        let added = scenario.events.count { if case .addWorker = $0.event { Double($0.time) < time } else { false } }
        return (0..<scenario.workers + added).contains { worker in
            let isThrottled = ledger.runs.contains { run in
                rules.isRateLimited && run.worker == worker && run.call.kind == call.kind && abs(time - run.start) < 200
            }
            return !isThrottled && active.count { $0.worker == worker } + keptSlots(call, at: time) < scenario.slots
        }
    }

    /// Another task's rate-limited line may keep a slot between its tokens.
    private func keptSlots(_ call: Scenario.Call, at time: Double) -> Int {
        let isWaiting = ledger.runs.contains { run in
            let sent = ledger.submissions[run.call.number]?.time ?? 0
            return run.call.kind != call.kind && scenario.rules[run.call.kind].isRateLimited
                && (sent..<max(sent, run.start + 200)).contains(time)
        }
        return isWaiting ? 1 : 0
    }
}
