import CeleryProtocol
import ChardHTTP
import ChardIO
import Synchronization

/// Gets the turns for the calls of one run. While the run only waits for turns, its time limit and its tenant's fair
/// share are not charged.
///
/// A turn is held only during its call, so no call waits for a turn while it keeps another from being freed.
final class RunCalls: ServerCaller {
    private struct State {
        /// A call that other tasks share may outlive the run.
        weak var run: TaskRun?
        /// Whether the run may still end, to wait for a turn without its slot.
        var mayLeave: Bool
        /// The retry with which the run has been told to do so.
        var leaving: TaskRetry?
        /// How many of the run's calls each service has answered, or may be about to answer.
        var answers: [String: Int] = [:]
        /// How many of the run's calls wait, and how many have a turn.
        var waiting = 0
        var inFlight = 0
        /// The runs that share a call with this one, each with the number of such calls.
        var followers: [ObjectIdentifier: (calls: RunCalls, count: Int)] = [:]
        /// How many of the runs that this one follows are waiting.
        var waitingLeaders = 0
        /// What the run's clock read when it was stopped, in nanoseconds. Nil while it runs.
        var elapsed: Int64?
    }

    /// A run that may leave waits for this long, or for as long as it has run, so that long work is not discarded.
    private static let minWait = Duration.seconds(1)

    private let celery: Celery
    /// Whether the run has used its one free restart, or has none.
    private let keepsAnswers: Bool
    private let turns: ServerTurns
    private let runners: RunnerPool
    private let queueIndex: Int
    /// The fair share that pays for the run's time in its slot.
    private let chargedShare: Share?
    private let claim: ServerTurns.Claim
    private let state: Mutex<State>

    /// - Parameters:
    ///   - mayRestart: Whether the task's code may be repeated, and it has not waited for a server before.
    ///   - mayLeave: Whether a wait for the first turn is a reason to restart.
    init(_ run: TaskRun, mayRestart: Bool, mayLeave: Bool, _ celery: Celery, _ permits: Permits) {
        self.celery = celery
        keepsAnswers = !mayRestart
        turns = permits.servers.turns
        runners = permits.runners
        queueIndex = run.delivery.lane.index
        chargedShare = run.delivery.contest?.share
        claim = ServerTurns.Claim(run.delivery.lane, run.delivery.turn)
        state = Mutex(State(run: run, mayLeave: mayLeave && mayRestart))
    }

    var isAtServer: Bool { state.withLock { $0.waiting + $0.inFlight > 0 || $0.waitingLeaders > 0 } }
    var precedence: (priority: Int, lightness: Int) { (claim.priority, -state.withLock { $0.waiting + $0.inFlight }) }

    func turn(at choice: ServerChoice) async throws -> CallTurn {
        change { $0.waiting += 1 }
        var found = await reservedTurn(at: choice)
        if found == nil { found = await turns.take(choice, claim, waiting: waiting) }
        change { [hasTurn = found != nil] state in
            state.waiting -= 1
            guard hasTurn else { return }
            state.inFlight += 1
            state.mayLeave = false
        }

        guard let turn = found else {
            try Task.checkCancellation()
            throw ServerBusy(service: choice.service)
        }
        return CallTurn(at: turn.server) { [self] in
            turn.end()
            change { $0.inFlight -= 1 }
        }
    }

    /// The turn that the run has got before its start, if the call can use it. A free turn of the preferred server
    /// replaces it.
    private func reservedTurn(at choice: ServerChoice) async -> CallTurn? {
        guard let reserved = state.withLock({ $0.run })?.delivery.turn?.takeServerTurn() else { return nil }
        guard choice.servers.contains(where: { $0.name == reserved.server }) else {
            reserved.end()
            return nil
        }
        guard choice.prefersFirst, choice.servers[0].name != reserved.server else { return reserved }
        let preferred = ServerChoice(choice.service, at: [choice.servers[0]])
        guard let better = await turns.take(preferred, claim, waiting: .never) else { return reserved }
        reserved.end()
        return better
    }

    private var waiting: ServerTurns.Waiting {
        let (mayLeave, elapsed) = state.withLock { ($0.mayLeave, $0.elapsed ?? 0) }
        guard mayLeave else { return .untilCancelled }
        return .upTo(max(Self.minWait, .nanoseconds(elapsed))) { [self] in
            state.withLock { $0.mayLeave && $0.followers.isEmpty }
        }
    }

    /// Records the retry with which the run ends, and returns false if it may not end for a turn.
    fileprivate func leave(with retry: TaskRetry) -> Bool {
        state.withLock { state in
            if state.mayLeave { state.leaving = retry }
            return state.mayLeave
        }
    }

    fileprivate var leaving: TaskRetry? { state.withLock { $0.leaving } }

    // MARK: Outages

    func countAnswers(from service: String, by change: Int) {
        state.withLock { $0.answers[service, default: 0] += change }
    }

    /// A task that needs more calls than a rate limit allows at once would otherwise repeat its first ones for ever.
    func waitInSlot(for service: String, named name: String, lasting wait: Duration) async throws -> Bool {
        let (run, hasAnswer) = state.withLock { ($0.run, $0.answers[service, default: 0] > 0) }
        guard keepsAnswers, hasAnswer, let run, !run.state.withLock({ $0.isSettled }) else { return false }
        UnavailableServers.note(name, awaitedBy: run, for: wait, celery)
        change { $0.waiting += 1 }
        defer { change { $0.waiting -= 1 } }
        try await celery.clock.sleep(for: wait)
        return true
    }

    // MARK: Shared calls

    func follow(_ leader: any ServerCaller) -> @Sendable () -> Void {
        guard let leader = leader as? RunCalls, leader !== self else { return {} }
        // The turn of the shared call counts as this run's, so the one that it has got before its start is not needed.
        state.withLock { $0.run }?.delivery.turn?.takeServerTurn()?.end()
        leader.changeShared(by: 1, with: self)
        return { [self] in leader.changeShared(by: -1, with: self) }
    }

    private func changeShared(by step: Int, with follower: RunCalls) {
        let isNews = state.withLock { state in
            let before = state.followers[ObjectIdentifier(follower)]?.count ?? 0
            state.followers[ObjectIdentifier(follower)] = before + step == 0 ? nil : (follower, before + step)
            return state.waiting > 0 && (before == 0 || before + step == 0)
        }
        if isNews { follower.change { $0.waitingLeaders += step } }
    }

    // MARK: The run's clock

    /// Changes the counts, and stops or restarts the clocks of this run and of its followers.
    private func change(_ body: (inout State) -> Void) {
        let (step, followers) = state.withLock { state -> (Int, [RunCalls]) in
            let wasWaiting = state.waiting > 0
            body(&state)
            updateClock(&state)
            guard wasWaiting != (state.waiting > 0) else { return (0, []) }
            return (wasWaiting ? -1 : 1, state.followers.values.map(\.calls))
        }
        for follower in followers { follower.change { $0.waitingLeaders += step } }
    }

    private func updateClock(_ state: inout State) {
        let isPaused = state.waiting + state.waitingLeaders > 0 && state.inFlight == 0
        guard isPaused != (state.elapsed != nil) else { return }
        if isPaused {
            state.elapsed = state.run?.elapsed(at: .now) ?? 0
            state.run?.pause()
        } else if let elapsed = state.elapsed.take() {
            state.run?.resume(elapsed: elapsed)
        }
        if let chargedShare { runners.setPaused(isPaused, chargedShare, lane: queueIndex) }
    }
}

extension TaskRun {
    /// Holds a run's ``RunCalls`` among its attachments.
    fileprivate final class CallsSlot: Sendable {
        let calls = AtomicLazyReference<RunCalls>()
    }

    fileprivate var calls: RunCalls? { state.withLock { $0.attachments }?.one(CallsSlot.init).calls.load() }

    /// Whether the run has a server's turn, or waits for one.
    package var isAtServer: Bool { calls?.isAtServer ?? false }

    /// The retry that a call has thrown to wait for a turn. It counts even if the task has caught it, because nothing
    /// has failed, and a fallback would be a wrong result.
    var retryForTurn: TaskRetry? { calls?.leaving }
}

extension TaskContext {
    /// What gets the turns for this run's calls to servers.
    ///
    /// - Parameter mayLeave: Whether the run's first call may throw `ServerBusy`. It never does so for a task whose
    ///   code must not be repeated, or that has already waited for a server.
    package func serverCaller(mayLeave: Bool) -> any ServerCaller {
        let slot = runValue(TaskRun.CallsSlot.init)
        if let calls = slot.calls.load() { return calls }
        let isRepeatable = allowsRetries && run.known.rules.delivery == .atLeastOnce && run.delivery.lane.isShared
        let mayRestart = isRepeatable && message.awaitedServer == nil
        let calls = RunCalls(run, mayRestart: mayRestart, mayLeave: mayLeave, celery, services.runs.lines.permits)
        return slot.calls.storeIfNil(calls)
    }

    /// Ends this attempt without using a retry, to start again when the task has a turn. Throw what it returns.
    ///
    /// - Returns: Nil if the task must repeat its call instead, because the error is that of a task that shared it.
    package func retry(forTurnAfter busy: ServerBusy) -> TaskRetry? {
        let cause = ExceptionRecord(module: "chard", type: "ServerBusy", message: [.string(busy.description)])
        let retry = retry(whenAvailable: ServerNeeds.awaitedPrefix + busy.service, after: .zero, cause: cause)
        return run.calls?.leave(with: retry) == true ? retry : nil
    }
}
