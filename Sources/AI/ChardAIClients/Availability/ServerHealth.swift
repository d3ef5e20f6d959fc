import Synchronization

/// A circuit breaker for one server: while it is down, calls end at once with a ``ServerOutage``.
///
/// A failed or slow call does not open the breaker, because the fault may be the call's own. It starts a probe, and the
/// probe decides. A call that the server rejects pauses the calls of its scope.
package final class ServerHealth: Sendable {
    /// Checks the server, and returns why it cannot be used, or nil if it works. A probe must have its own timeout.
    ///
    /// - Parameter isSuspect: Whether a failure of this probe would mark the server as down.
    package typealias Probe = @Sendable (_ isSuspect: Bool) async -> String?

    /// For how long a response proves that the server works, so that no probe is needed.
    private static let responseValidity = Duration.seconds(1)
    /// How often a call that waits for a probe checks whether the probe has ended.
    private static let probePollInterval = Duration.milliseconds(5)

    private struct State {
        var server: ServerState
        var pauses = ServerPauses()
        /// The function that cancels each running call, by the call's number.
        var calls: [Int: @Sendable () -> Void] = [:]
        var nextCall = 0
        var lastResponse: ContinuousClock.Instant?
        /// The task that advances the server's state with each tick.
        var ticker: Task<Void, Never>?

        var isDown: Bool { server.problem != nil }
    }

    package let name: String
    private let probe: Probe
    private let makeError: @Sendable (_ reason: String) -> any Error
    private let report: @Sendable (ServerOutage) -> Void
    private let state: Mutex<State>

    /// - Parameters:
    ///   - name: The server's name. It must be the same in every worker, because waiting messages carry it.
    ///   - error: Makes the error that callers see.
    ///   - report: Called repeatedly during an outage.
    package init(
        name: String,
        rules: ServerRules = ServerRules(),
        probe: @escaping Probe,
        error: @escaping @Sendable (_ reason: String) -> any Error,
        report: @escaping @Sendable (ServerOutage) -> Void
    ) {
        self.name = name
        self.probe = probe
        self.makeError = error
        self.report = report
        state = Mutex(State(server: ServerState(rules)))
    }

    /// Runs a call that is safe to repeat. It is cancelled if the server falls silent meanwhile.
    ///
    /// - Parameters:
    ///   - scope: The model or collection that the call is for.
    ///   - symptom: Says what an error means for the server.
    package func call<Value: Sendable>(
        scope: String = "",
        symptom: (any Error) -> Symptom,
        _ body: @escaping @Sendable () async throws -> Value
    ) async throws -> Value {
        let (number, task) = try startCall(scope: scope, body)
        let result = await withTaskCancellationHandler {
            await task.result
        } onCancel: {
            task.cancel()
        }
        state.withLock { $0.calls[number] = nil }

        if case .failure(let error) = result {
            try Task.checkCancellation()
            // The caller was not cancelled, so the breaker has cancelled the call.
            if task.isCancelled { throw blamingCall(outageOfCancelledCall()) }
            switch symptom(error) {
            case .harmless: break
            case .rejected(let reason, let retryAfter):
                state.withLock { requestProbe(&$0) }
                throw pause(scope, reason: reason, for: retryAfter)
            case .suspect:
                throw await probeAndWait().map(blamingCall) ?? error
            case .broken:
                state.withLock { requestProbe(&$0) }
                throw error
            }
        }

        // Any other error came from the server, and so shows that it works.
        responded()
        state.withLock { $0.pauses.served(scope, now: .now) }
        return try result.get()
    }

    /// Records a sign that the server works, such as a part of a streamed response.
    package func responded() {
        state.withLock { state in
            state.server.responded()
            state.lastResponse = .now
        }
    }

    /// Holds back the calls of a scope, and returns the outage with which they end meanwhile.
    @discardableResult
    package func pause(_ scope: String, reason: String, for length: Duration?) -> ServerOutage {
        update { state in
            startTicker(&state)
            return outage(during: state.pauses.pause(scope, reason: reason, for: length, now: .now))
        }
    }

    /// Starts a call in a task that the breaker can cancel, or throws if the server is down or the scope is paused.
    private func startCall<Value: Sendable>(
        scope: String,
        _ body: @escaping @Sendable () async throws -> Value
    ) throws -> (number: Int, task: Task<Value, any Error>) {
        try state.withLock { state in
            if let outage = outage(in: state, scope: scope) { throw outage }
            let task = Task { try await body() }
            state.nextCall += 1
            state.calls[state.nextCall] = { task.cancel() }
            startTicker(&state)
            return (state.nextCall, task)
        }
    }

    /// The error for a call that the breaker has cancelled. The server may have recovered since.
    private func outageOfCancelledCall() -> ServerOutage {
        state.withLock { outage(in: $0) }
            ?? ServerOutage(server: name, cause: makeError("it did not respond"), mayBeSlow: true)
    }

    private func blamingCall(_ outage: ServerOutage) -> ServerOutage {
        var outage = outage
        outage.mayBeCausedByCall = state.withLock { $0.server.rules.suspectsCalls }
        return outage
    }

    /// Returns the outage with which a call would end at once, or nil if the call would be made.
    package func knownOutage(scope: String) -> ServerOutage? { state.withLock { outage(in: $0, scope: scope) } }

    /// Returns the server's outage, or nil if it works. The server is probed unless it is down or has just responded.
    package func currentOutage() async -> ServerOutage? {
        let (ongoingOutage, lastResponse) = state.withLock { (outage(in: $0), $0.lastResponse) }
        if let ongoingOutage { return ongoingOutage }
        if let lastResponse, lastResponse.duration(to: .now) <= Self.responseValidity { return nil }
        return await probeAndWait()
    }

    /// Stops watching the server.
    package func close() { state.withLock { $0.ticker }?.cancel() }

    /// Starts a probe unless one is running, and waits until it is clear whether the server is down.
    @discardableResult
    package func probeAndWait() async -> ServerOutage? {
        state.withLock { requestProbe(&$0) }
        while state.withLock({ $0.server.isProbing && !$0.isDown }) {
            guard (try? await Task.sleep(for: Self.probePollInterval)) != nil else { break }
        }
        return state.withLock { outage(in: $0) }
    }

    private func requestProbe(_ state: inout State) {
        if !state.isDown, state.server.callFailed() { startProbe(state) }
        startTicker(&state)
    }

    private func outage(in state: State, scope: String) -> ServerOutage? {
        let pause = state.pauses.current(scope, now: .now).map(outage(during:))
        guard var ongoingOutage = outage(in: state) else { return pause }
        ongoingOutage.retryAfter = pause?.retryAfter
        return ongoingOutage
    }

    private func outage(during pause: ServerPauses.Pause) -> ServerOutage {
        let now = ContinuousClock.now
        var outage = ServerOutage(server: name, cause: makeError(pause.reason), duration: pause.start.duration(to: now))
        outage.retryAfter = now.duration(to: pause.end)
        return outage
    }

    private func outage(in state: State) -> ServerOutage? {
        guard let problem = state.server.problem else { return nil }
        return ServerOutage(
            server: name,
            cause: makeError(problem),
            duration: state.server.timeDown,
            mayBeSlow: state.server.isOnlySilent
        )
    }

    private func startProbe(_ state: State) {
        Task.detached { [self, isSuspect = state.server.isSuspect] in
            let failure = await probe(isSuspect)
            update { state in
                // A server that is back gets a fresh start.
                if failure == nil, state.isDown { state.pauses = ServerPauses() }
                state.server.probeEnded(failure: failure)
                if failure == nil { state.lastResponse = .now }
            }
        }
    }

    /// Starts the ticker if it is not running. It runs only while there are calls, a probe or an outage.
    private func startTicker(_ state: inout State) {
        guard state.ticker == nil else { return }
        state.ticker = Task.detached { [weak self] in
            while (try? await Task.sleep(for: ServerState.tick)) != nil {
                guard let self, advance() else { return }
            }
        }
    }

    /// Advances the state by one tick, and returns whether the ticker is still needed.
    private func advance() -> Bool {
        update { state in
            if state.server.advance(hasCalls: !state.calls.isEmpty) { startProbe(state) }
            state.pauses.forgetOld(now: .now)
            let hasOutage = state.isDown || !state.pauses.byScope.isEmpty
            let isIdle = state.calls.isEmpty && !state.server.isProbing && !hasOutage
            if isIdle { state.ticker = nil }
            return state.ticker != nil
        }
    }

    /// Changes the state, and reports the outages. It cancels the running calls if the server is down and silent.
    private func update<Result: Sendable>(_ change: (inout State) -> Result) -> Result {
        let (result, outages, cancellations) = state.withLock { state in
            let result = change(&state)
            let outages = outage(in: state).map { [$0] } ?? state.pauses.byScope.values.map(outage(during:))
            let cancelsCalls = state.isDown && state.server.isSilent
            return (result, outages, cancelsCalls ? Array(state.calls.values) : [])
        }

        for ongoingOutage in outages { report(ongoingOutage) }
        for cancel in cancellations { cancel() }
        return result
    }
}
