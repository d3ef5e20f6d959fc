import Synchronization

/// A circuit breaker for one server: while it is down, calls end at once with a ``ServerOutage``.
///
/// A failed or slow call does not decide that, because the fault may be its own. It causes a probe, and the probe decides.
package final class ServerHealth: Sendable {
    /// Returns why the server cannot be used, or nil. It must end by itself.
    ///
    /// - Parameter isSuspect: Whether a failure would keep calls from the server.
    package typealias Probe = @Sendable (_ isSuspect: Bool) async -> String?

    private struct State {
        var server = ServerState()
        /// Cancels each running call.
        var calls: [Int: @Sendable () -> Void] = [:]
        var nextCall = 0
        var lastResponse: ContinuousClock.Instant?
        var watch: Task<Void, Never>?
    }

    package let name: String
    private let probe: Probe
    private let error: @Sendable (_ reason: String) -> any Error
    private let report: @Sendable (ServerOutage) -> Void
    private let state = Mutex(State())

    /// - Parameters:
    ///   - name: The same in every worker, because waiting messages carry it.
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
        self.error = error
        self.report = report
    }

    /// Runs a call that is safe to repeat. It is cancelled if the server falls silent meanwhile.
    ///
    /// - Parameter isFailure: Whether an error may mean that the server is down.
    package func call<Value: Sendable>(
        isFailure: (any Error) -> Bool,
        _ body: @escaping @Sendable () async throws -> Value
    ) async throws -> Value {
        let (number, task) = try state.withLock { state in
            if let outage = outage(state) { throw outage }
            let task = Task { try await body() }
            state.nextCall += 1
            state.calls[state.nextCall] = { task.cancel() }
            startWatch(&state)
            return (state.nextCall, task)
        }
        let result = await withTaskCancellationHandler {
            await task.result
        } onCancel: {
            task.cancel()
        }
        state.withLock { $0.calls[number] = nil }
        if case .failure(let error) = result {
            try Task.checkCancellation()
            if task.isCancelled { throw state.withLock { outage($0) } ?? outage("it did not respond") }
            if isFailure(error) { throw await outageAfterProbe() ?? error }
        }
        state.withLock { state in
            state.server.responded()
            state.lastResponse = .now
        }
        return try result.get()
    }

    /// Nil if the server works. It is probed unless that is known.
    package func currentOutage() async -> ServerOutage? {
        let (known, last) = state.withLock { (outage($0), $0.lastResponse) }
        guard known == nil, last.map({ $0.duration(to: .now) > .seconds(1) }) ?? true else { return known }
        return await outageAfterProbe()
    }

    package func close() { state.withLock { $0.watch }?.cancel() }

    private func outageAfterProbe() async -> ServerOutage? {
        state.withLock { state in
            if state.server.problem == nil, state.server.callFailed() { startProbe(state) }
            startWatch(&state)
        }
        while state.withLock({ $0.server.isProbing && $0.server.problem == nil }) {
            guard (try? await Task.sleep(for: .milliseconds(5))) != nil else { break }
        }
        return state.withLock { outage($0) }
    }

    private func outage(_ state: State) -> ServerOutage? {
        state.server.problem.map { outage($0, for: state.server.timeDown, mayBeSlow: state.server.isOnlySilent) }
    }

    private func outage(_ reason: String, for duration: Duration = .zero, mayBeSlow: Bool = true) -> ServerOutage {
        ServerOutage(server: name, cause: error(reason), duration: duration, mayBeSlow: mayBeSlow)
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

    /// The watch runs only while there are calls, a probe or an outage.
    private func startWatch(_ state: inout State) {
        guard state.watch == nil else { return }
        state.watch = Task.detached { [weak self] in
            while (try? await Task.sleep(for: ServerState.tick)) != nil, self?.advance() == true {}
        }
    }

    /// Returns whether the watch goes on.
    private func advance() -> Bool {
        update { state in
            if state.server.advance(hasCalls: !state.calls.isEmpty) { startProbe(state) }
            if state.calls.isEmpty, !state.server.isProbing, state.server.problem == nil { state.watch = nil }
            return state.watch != nil
        }
    }

    private func update<Result: Sendable>(_ change: (inout State) -> Result) -> Result {
        let (result, found, calls) = state.withLock { state in
            let result = change(&state)
            let found = outage(state)
            return (result, found, found != nil && state.server.isSilent ? Array(state.calls.values) : [])
        }
        if let found { report(found) }
        for cancel in calls { cancel() }
        return result
    }
}
