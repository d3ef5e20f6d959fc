import ChardAlerts
import Synchronization

/// A call was skipped or abandoned, because its dependency does not respond.
struct DependencyUnavailable: Error, Hashable, CustomStringConvertible {
    var id: Dependency.ID
    /// A sentence without its full stop, such as "The broker is not responding".
    var description: String
}

/// Work that must not wait for a failing server: one render of a page, or one evaluation of the alert rules.
final class FailFastScope: Sendable {
    @TaskLocal static var current: FailFastScope?

    /// When to stop waiting for replies that no server check covers, such as those of workers.
    let deadline: ContinuousClock.Instant
    /// A slow call does not prove a failure, so a call that takes longer than `slowCall` triggers a check. It is
    /// abandoned only if the check takes longer than `slowCheck`.
    fileprivate let slowCall: Duration
    fileprivate let slowCheck: Duration
    private let failures = Mutex<[DependencyUnavailable]>([])

    init(limit: Duration) {
        deadline = .now + limit
        slowCall = limit / 5
        slowCheck = limit * 3 / 4
    }

    /// The dependencies that were skipped.
    var missing: [DependencyUnavailable] { failures.withLock { $0 } }

    fileprivate func note(_ failure: DependencyUnavailable) {
        failures.withLock { failures in
            if !failures.contains(failure) { failures.append(failure) }
        }
    }
}

extension Monitor {
    /// Calls a dependency. Within a `FailFastScope`, it throws `DependencyUnavailable` rather than wait for a failing
    /// one.
    func ask<Value: Sendable>(
        _ id: Dependency.ID,
        _ body: @escaping @Sendable () async throws -> Value
    ) async throws -> Value {
        try await dependencies.ask(id, body)
    }
}

extension DependencyWatch {
    /// Runs `body`. Within a `FailFastScope`, the call is skipped if the dependency is down, and abandoned if it goes
    /// down meanwhile.
    func ask<Value: Sendable>(
        _ id: Dependency.ID,
        _ body: @escaping @Sendable () async throws -> Value
    ) async throws -> Value {
        guard let scope = FailFastScope.current else { return try await body() }
        let server = server(id)
        let failure = DependencyUnavailable(
            id: id,
            description: server.map { "\($0.subject) is not responding" } ?? "Not all \(id.text) have replied"
        )

        do {
            if isDown(id) || scope.missing.contains(failure) { throw failure }
            return try await race(body) {
                if server == nil {
                    try await Task.sleep(until: scope.deadline)
                } else {
                    try await Task.sleep(for: scope.slowCall)
                    while await self.responds(id, within: scope.slowCheck) {
                        try await Task.sleep(for: scope.slowCheck)
                    }
                }
                throw failure
            }
        } catch let error as DependencyUnavailable {
            scope.note(error)
            throw error
        }
    }
}
