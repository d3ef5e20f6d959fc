public import CeleryProtocol
import ChardDurableProcesses
import ChardPostgres

/// A handle for a started process.
public struct ProcessRun: Sendable {
    public let id: String
    let engine: ProcessEngine

    /// The status of the process: `queued`, `running`, `undoing`, `stuck`, `completed`, `failed`, `cancelled` or
    /// `undone`.
    ///
    /// - Throws: An error if the process does not exist, or the database is unavailable.
    public func status() async throws -> String { try await summary().status.rawValue }

    /// Sends a signal that a step waits for, or will wait for.
    ///
    /// - Parameters:
    ///   - name: The signal's name.
    ///   - value: The result of the step that receives it.
    ///   - id: Of several signals with the same ID, only the first counts.
    /// - Throws: An error if no step waits for this name, the process has ended or does not exist, or the database is
    ///   unavailable.
    public func signal(_ name: String, _ value: CeleryValue = .null, id: String? = nil) async throws {
        try await engine.perform(.signal(name, value, id: id), on: self.id)
    }

    /// Approves a step that waits for a decision.
    ///
    /// - Parameters:
    ///   - step: The step's name.
    ///   - user: Who decides. The caller must check that this user has the step's role.
    ///   - comment: Recorded with the decision.
    /// - Throws: An error if the step does not wait for a decision, or the database is unavailable.
    public func approve(_ step: String, by user: String, comment: String? = nil) async throws {
        try await engine.perform(.approve(step: step, by: user, comment: comment), on: id)
    }

    /// Rejects a step that waits for a decision. The parameters and errors are those of ``approve(_:by:comment:)``.
    public func reject(_ step: String, by user: String, comment: String? = nil) async throws {
        try await engine.perform(.reject(step: step, by: user, comment: comment), on: id)
    }

    /// Cancels the process and compensates its finished steps.
    ///
    /// - Parameters:
    ///   - who: Recorded in its history.
    ///   - reason: Recorded in its history.
    /// - Throws: An error if the process has ended or does not exist, or the database is unavailable.
    public func cancel(by who: String, reason: String? = nil) async throws {
        try await engine.perform(.cancel(by: who, reason: reason), on: id)
    }

    /// Waits for the process to end and returns its output. It tolerates short database outages.
    ///
    /// - Parameter timeout: How long to wait.
    /// - Throws: ``ProcessFailure`` if it failed, was cancelled, or did not end in time.
    public func output(timeout: Duration = .seconds(60)) async throws -> CeleryValue {
        let deadline = ContinuousClock.now + timeout
        var delay = Duration.milliseconds(10)
        while true {
            do {
                let process = try await summary()
                if process.status.isOver, let state = try await engine.process(id)?.state, state.status.isOver {
                    return try output(of: state)
                }
                guard ContinuousClock.now < deadline else {
                    throw ProcessFailure(id: id, status: process.status.rawValue, reason: process.reason)
                }
            } catch let error as PostgresError {
                if error.isFinal || ContinuousClock.now >= deadline { throw error }
            }
            try await Task.sleep(for: delay)
            delay = min(delay * 1.5, .milliseconds(500))
        }
    }

    /// Waits for the process to end and decodes its output.
    ///
    /// - Parameters:
    ///   - type: The type of the output.
    ///   - timeout: How long to wait.
    /// - Throws: ``ProcessFailure``, or a decoding error.
    public func output<Output: Decodable>(
        as type: Output.Type,
        timeout: Duration = .seconds(60)
    ) async throws -> Output {
        try CeleryDecoder().decode(type, from: try await output(timeout: timeout))
    }

    /// The output of a process that has ended, or its failure.
    private func output(of state: ProcessState) throws -> CeleryValue {
        if state.status == .completed, !state.completedWithoutOutput { return state.output }
        throw ProcessFailure(
            id: id,
            status: state.status.rawValue,
            reason: state.reason,
            errorType: state.errorType?.name
        )
    }

    private func summary() async throws -> ProcessSummary {
        guard let process = try await engine.summary(of: id) else { throw ProcessMissing(id: id) }
        return process
    }
}

/// A process that has no output: it did not complete, or not yet.
public struct ProcessFailure: Error, Sendable, Hashable, CustomStringConvertible {
    public var id: String
    /// The status: `failed`, `cancelled` or `undone`, or the one that the process had at the timeout.
    public var status: String
    public var reason: String?
    /// The type of the error that failed it, such as `Timeout` or an exception's class.
    public var errorType: String?

    public var description: String { "process \(id) is \(status)\(reason.map { ": \($0)" } ?? "")" }
}
