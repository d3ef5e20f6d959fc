import Synchronization

/// A circuit breaker for one server: while it is down, calls end at once with a ``ServerOutage``.
///
/// A failed or slow call does not open the breaker, because the fault may be the call's own. It starts a probe, and the
/// probe decides.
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
        var server = ServerState()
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
    private let state = Mutex(State())

    /// - Parameters:
    ///   - name: The server's name. It must be the same in every worker, because waiting messages carry it.
    ///   - error: Makes the error that callers see.
    ///   - report: Called repeatedly during an outage.
    package init(
        name: String,
        probe: @escaping Probe,
        error: @escaping @Sendable (_ reason: String) -> any Error,
        report: @escaping @Sendable (ServerOutage) -> Void
    ) {
        self.name = name
        self.probe = probe
        self.makeError = error
        self.report = report
    }

    /// Runs a call that is safe to repeat. It is cancelled if the server falls silent meanwhile.
    ///
    /// - Parameter isFailure: Whether an error may mean that the server is down.
    package func call<Value: Sendable>(
        isFailure: (any Error) -> Bool,
        _ body: @escaping @Sendable () async throws -> Value
    ) async throws -> Value {
        let (number, task) = try startCall(body)
        let result = await withTaskCancellationHandler {
            await task.result
        } onCancel: {
            task.cancel()
        }
        state.withLock { $0.calls[number] = nil }

        if case .failure(let error) = result {
            try Task.checkCancellation()
            // The caller was not cancelled, so the breaker has cancelled the call.
            if task.isCancelled { throw outageOfCancelledCall() }
            if isFailure(error) { throw await probeAndWait() ?? error }
        }

        // Any other error came from the server, and so shows that it works.
        state.withLock { state in
            state.server.responded()
            state.lastResponse = .now
        }
        return try result.get()
    }

    /// Starts a call in a task that the breaker can cancel, or throws if the server is down.
    private func startCall<Value: Sendable>(
        _ body: @escaping @Sendable () async throws -> Value
    ) throws -> (number: Int, task: Task<Value, any Error>) {
        try state.withLock { state in
            if let outage = outage(in: state) { throw outage }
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
    private func probeAndWait() async -> ServerOutage? {
        state.withLock { state in
            if !state.isDown, state.server.callFailed() { startProbe(state) }
            startTicker(&state)
        }
        while state.withLock({ $0.server.isProbing && !$0.isDown }) {
            guard (try? await Task.sleep(for: Self.probePollInterval)) != nil else { break }
        }
        return state.withLock { outage(in: $0) }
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
            let isIdle = state.calls.isEmpty && !state.server.isProbing && !state.isDown
            if isIdle { state.ticker = nil }
            return state.ticker != nil
        }
    }

    /// Changes the state. If the server is down afterwards, it reports the outage, and cancels the running calls if the
    /// server is also silent.
    private func update<Result: Sendable>(_ change: (inout State) -> Result) -> Result {
        let (result, ongoingOutage, cancellations) = state.withLock { state in
            let result = change(&state)
            let ongoingOutage = outage(in: state)
            let cancelsCalls = ongoingOutage != nil && state.server.isSilent
            return (result, ongoingOutage, cancelsCalls ? Array(state.calls.values) : [])
        }

        if let ongoingOutage { report(ongoingOutage) }
        for cancel in cancellations { cancel() }
        return result
    }
}
