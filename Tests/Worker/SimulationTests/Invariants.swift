import ChardEngine
import ChardMemory

/// What must hold in every history.
struct Invariants {
    private let scenario: Scenario
    private let ledger: Ledger.State

    init(_ scenario: Scenario, _ ledger: Ledger.State) {
        self.scenario = scenario
        self.ledger = ledger
    }

    private func has(_ matches: (Scenario.Event) -> Bool) -> Bool { scenario.events.contains { matches($0.event) } }

    /// Whether a hold may have been left to expire.
    private var leavesLeases: Bool {
        has {
            switch $0 {
            case .crash, .redisErrors: true
            default: false
            }
        }
    }

    private var failsRedis: Bool { has { if case .redisErrors = $0 { true } else { false } } }

    private var redelivers: Bool {
        has {
            switch $0 {
            case .crash, .shutDown, .loseConnection, .restartBroker: true
            default: false
            }
        }
    }

    private var losesConnections: Bool {
        has {
            switch $0 {
            case .loseConnection, .restartBroker: true
            default: false
            }
        }
    }

    /// Without a crash or a store error, nothing may wait for a lease or a reserved slot to expire.
    var deadline: Double {
        let work = scenario.calls.reduce(0) { total, call in
            let runs = (call.retries + call.crashes + call.requeues + 1) * (scenario.focus == .identity ? 6 : 1)
            return total + (call.work + call.cleanup + 600 + call.retries * 2500) * runs
        }
        let waits = scenario.events.reduce(0) { total, next in
            switch next.event {
            case .send(let single): total + (single.countdown ?? 0)
            case .pause(_, let time): total + time + 2000
            // A debounced task waits for a purged successor for this long.
            case .purge, .sendAndPurge: total + (scenario.rules.contains { $0.debounce != nil } ? 11_000 : 0)
            default: total
            }
        }
        let ignores = has { if case .send(let single) = $0 { single.ignoresResult } else { false } }
        return Double((scenario.events.last?.time ?? 0) + work * (redelivers ? 3 : 1) + waits + (ignores ? 11_000 : 0))
            + (leavesLeases ? 140_000 : 2000)
    }

    /// For the run that has just started.
    func ofStart() -> [String] {
        guard let run = ledger.runs.last else { return [] }
        let call = run.call
        let rules = scenario.rules[run.call.kind]
        let others = ledger.runs.dropLast().filter { $0.call.kind == call.kind && $0.call.key == call.key }
        var problems: [String] = []
        let limits = scenario.limits(of: call.kind, at: run.start)
        if others.count(where: { $0.isActive && $0.start >= limits.since }) >= limits.range.upperBound {
            problems.append("task \(call.number) exceeds the limit")
        }
        // The requests between a charge and its start take time here.
        let recent = ledger.runs.filter { $0.call.key == call.key && $0.start > run.start - 800 }
        if rules.isThrottled, recent.count(where: { scenario.rules[$0.call.kind].isThrottled }) > 2 {
            problems.append("task \(call.number) exceeds the throttle")
        }
        let repeats = others.count { $0.call.number == call.number && $0.attempt == run.attempt }
        if !redelivers, repeats >= sends(of: call) + call.requeues + call.crashes {
            problems.append("task \(call.number) runs twice")
        }
        if rules.isAtMostOnce, !failsRedis, repeats >= sends(of: call) {
            problems.append("task \(call.number) starts again although it was acknowledged early")
        }
        if mustBeSkipped(run) { problems.append("task \(call.number) runs again although its success is stored") }
        if scenario.focus == .order, let earlier = overtaken(by: run) {
            problems.append("task \(call.number) starts before task \(earlier) has ended")
        }
        if scenario.focus == .order, let later = ledger.runs.first(where: { $0.call.number > call.number }) {
            problems.append("task \(call.number) starts after task \(later.call.number)")
        }
        if rules.unique == .running, isSingle(call), ledger.purges.isEmpty,
            others.contains(where: {
                $0.isActive && isSingle($0.call) && !ledger.revoked.contains($0.call.number)
                    && (!redelivers || $0.attempt + run.attempt == 0)
            })
        {
            problems.append("unique task \(call.number) runs beside its duplicate")
        }
        return problems
    }

    /// The order of a settlement: a message is acknowledged only when the broker has its retry.
    func ofAcknowledgement(of entry: MemoryQueues.Entry, _ tag: UInt64, by worker: Int) -> [String] {
        let attempt = Ledger.Attempt(entry.message)
        // An earlier delivery of the attempt is acknowledged because it was moved.
        guard let retrying = ledger.retrying[attempt], retrying == (worker, tag) else { return [] }
        guard scenario.focus == .flow, ledger.revoked.isEmpty, !redelivers,
            let call = scenario.calls.first(where: { $0.id == attempt.id }), !scenario.rules[call.kind].isAtMostOnce,
            !scenario.rules[call.kind].isLeased,
            ledger.published[Ledger.Attempt(id: attempt.id, retries: attempt.retries + 1)] == nil
        else { return [] }
        return ["task \(call.number) is acknowledged before its retry is published"]
    }

    func ofEnd(_ servers: MemoryServers) -> [String] {
        let documents = servers.results { $0.documents }
        var problems = scenario.calls.compactMap { call in
            let problem =
                scenario.focus == .identity
                ? lostMessage(of: call, documents[call.id])
                : ledger.submissions[call.number].flatMap { self.problem(of: call, $0, documents[$0.id]) }
            return problem.map { "task \(call.number) \($0)" }
        }
        problems += servers.results { $0.leasesInUse }.map { "still leased: \($0)" }
        problems += servers.results { $0.runs.names }.map { "still recorded: \($0)" }
        problems += lostTasksWithoutDeadLetter(servers).map { "task \($0) was lost, and is no dead letter" }
        // Another tool's purge, or a copy that ends before its twin, leaves a claim that blocks no worker, and that a
        // producer finds to be dead.
        let toleratesWaiting = ledger.purges.contains { !$0.isComplete } || losesConnections
        problems += servers.holds { $0.held(at: servers.now) }.filter { !toleratesWaiting || !$0.hasPrefix("waiting") }
            .map { "still held: \($0)" }
        return problems
    }

    /// The tasks that have stopped with their worker, and have neither ended since nor become dead letters.
    private func lostTasksWithoutDeadLetter(_ servers: MemoryServers) -> [Int] {
        let dead = servers.broker { $0.ready.filter { $0.queue.hasSuffix(".dead") } }.map {
            Ledger.Attempt($0.message).id
        }
        let lastRuns = Dictionary(ledger.runs.map { ($0.call.number, $0) }) { $1 }.values
        return lastRuns.filter { run in
            let call = run.call
            guard scenario.rules[call.kind].isAtMostOnce, !run.isComplete, run.attempt >= call.retries else {
                return false
            }
            return !ledger.revoked.contains(call.number) && !dead.contains(call.id)
        }.map(\.call.number).sorted()
    }

    /// A replacement is sent as often as the task that it replaces.
    private func sends(of call: Scenario.Call) -> Int {
        let original = scenario.calls.first { $0.replacement == call.number } ?? call
        return ledger.sends[original.number] ?? 1
    }

    /// Tasks that share an ID share a result, so only the ledger shows whether each has run.
    private func lostMessage(of call: Scenario.Call, _ document: ResultDocument?) -> String? {
        let runs = ledger.runs.count { $0.call.number == call.number && $0.isComplete }
        if runs < sends(of: call) { return "was sent \(sends(of: call)) times and ran \(runs) times" }
        return document == nil ? "has no state" : nil
    }

    /// One lost acknowledgement does not repeat a task, if nothing has made copies of its message.
    private func mustBeSkipped(_ run: Ledger.Run) -> Bool {
        let disturbances = scenario.events.count { if case .send = $0.event { false } else { true } }
        guard scenario.focus != .flow, disturbances == 1, scenario.rules[run.call.kind].limit == nil,
            scenario.calls.count(where: { $0.id == run.call.id }) == 1, sends(of: run.call) == 1, run.call.retries == 0
        else { return false }
        return ledger.stored[run.call.id].map { $0 < run.start - 1 } ?? false
    }

    /// A task of the partition that is still running, or that was sent earlier and has not run.
    private func overtaken(by run: Ledger.Run) -> Int? {
        if let active = ledger.runs.dropLast().first(where: \.isActive) { return active.call.number }
        return (0..<run.call.number).first { number in
            !ledger.revoked.contains(number) && !ledger.runs.contains { $0.call.number == number && $0.isComplete }
        }
    }

    private func isSingle(_ call: Scenario.Call) -> Bool { ledger.submissions[call.number]?.single != nil }

    /// The tasks whose fate it may share, itself included.
    private func relatives(of call: Scenario.Call, _ submission: Ledger.Submission) -> [Scenario.Call] {
        guard submission.single != nil else { return submission.workflow.map { scenario.calls[$0] } }
        let rules = scenario.rules[call.kind]
        guard rules.unique != nil || rules.debounce != nil else { return [call] }
        return scenario.calls.filter { $0.kind == call.kind && $0.key == call.key && isSingle($0) }
    }

    private func problem(
        of call: Scenario.Call,
        _ submission: Ledger.Submission,
        _ document: ResultDocument?
    ) -> String? {
        let relatives = relatives(of: call, submission)
        let isCancelled = relatives.contains {
            ledger.revoked.contains($0.number) || ledger.submissions[$0.number]?.single?.expires != nil
        }
        let mayBeLost = redelivers && relatives.contains { scenario.rules[$0.kind].isAtMostOnce }
        guard let document, document.status.isReady else {
            if isPurged(submission, relatives) { return nil }
            // As in Celery, the tasks after a revoked one stay pending.
            if submission.single == nil, isCancelled { return nil }
            guard submission.single?.ignoresResult == true else { return "has no result" }
            // A duplicate shares the fate of a task that is lost with its worker.
            let followsLostTask = mayBeLost && relatives.count > 1 && submission.single != nil
            return isCancelled || followsLostTask || relatives.contains { hasRun($0, for: call, submission) }
                ? nil : "never ran"
        }
        let value = try? JSONParser.parse(document.result)
        let exception = value.flatMap(ExceptionRecord.init)
        guard document.status == .success || exception?.type == "ValueError" else {
            let hasNoResult = relatives.contains { ledger.submissions[$0.number]?.single?.ignoresResult == true }
            let hasFailedPart = submission.single == nil && relatives.contains(where: \.fails)
            return isCancelled || mayBeLost || hasNoResult || hasFailedPart
                ? nil : "ended as \(exception?.pythonRepr ?? "?")"
        }
        let number = (exception?.message.first ?? value)?.intValue
        guard let source = relatives.first(where: { $0.number == number }),
            submission.single != nil || number == call.number || document.status == .failure
        else { return "has the result of task \(number ?? -1), which is not its duplicate" }
        return hasRun(source, for: call, submission) ? nil : "has an outdated result, of task \(source.number)"
    }

    /// Whether a task has run late enough to stand for another.
    private func hasRun(_ source: Scenario.Call, for call: Scenario.Call, _ submission: Ledger.Submission) -> Bool {
        ledger.runs.contains { run in
            guard run.call.number == source.number else { return false }
            switch scenario.rules[call.kind].unique {
            case .period: return true
            case .running: return run.settled ?? .infinity >= submission.time
            case .waiting, nil: return run.start >= submission.time
            }
        }
    }

    private func isPurged(_ submission: Ledger.Submission, _ relatives: [Scenario.Call]) -> Bool {
        // Another tool's purge goes unnoticed by a producer while the queue has messages, and just after a delay.
        let mayTrustTheDead =
            submission.single?.claims == true
            || relatives.contains { $0.retries > 0 || ledger.submissions[$0.number]?.single?.countdown != nil }
        return ledger.purges.contains { submission.time <= $0.end || !$0.isComplete && mayTrustTheDead }
    }
}
