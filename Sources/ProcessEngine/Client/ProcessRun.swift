public import CeleryProtocol
import ChardDurableProcesses
import ChardPostgres

/// A process that was started, and what becomes of it.
public struct ProcessRun: Sendable {
    public let id: String
    let engine: ProcessEngine

    /// What it is now: `queued`, `running`, `undoing`, `stuck`, `completed`, `failed`, `cancelled` or `undone`.
    ///
    /// - Throws: An error when there is no such process, or the database does not answer.
    public func status() async throws -> String { try await summary().status.rawValue }

    /// Tells it something that it waits for, or will wait for.
    ///
    /// - Parameters:
    ///   - name: Of the signal.
    ///   - value: What the step that waits for it returns.
    /// - Throws: An error when the process is over or not there, or the database does not answer.
    public func signal(_ name: String, _ value: CeleryValue = .null) async throws {
        try await engine.perform(.signal(name, value), on: id)
    }

    /// Ends it; what it has done is undone.
    ///
    /// - Parameters:
    ///   - who: Stands in its history.
    ///   - reason: Stands there, too.
    /// - Throws: An error when it is over or not there, or the database does not answer.
    public func cancel(by who: String, reason: String? = nil) async throws {
        try await engine.perform(.cancel(by: who, reason: reason), on: id)
    }

    /// Waits for its end, also while the database is away for a moment, and returns its output.
    ///
    /// - Parameter timeout: How long.
    /// - Throws: ``ProcessFailure`` when it failed, was cancelled, or is not over in time.
    public func output(timeout: Duration = .seconds(60)) async throws -> CeleryValue {
        let end = ContinuousClock.now + timeout
        var pause = Duration.milliseconds(10)
        while true {
            do {
                let process = try await summary()
                if process.status == .completed { return try await engine.process(id)?.state.output ?? .null }
                guard !process.status.isOver, ContinuousClock.now < end else {
                    throw ProcessFailure(id: id, status: process.status.rawValue, reason: process.reason)
                }
            } catch let error as PostgresError {
                if error.isFinal || ContinuousClock.now >= end { throw error }
            }
            try await Task.sleep(for: pause)
            pause = min(pause * 1.5, .milliseconds(500))
        }
    }

    /// Waits for its end, and returns its output as a value of that type.
    ///
    /// - Parameters:
    ///   - type: What its output is.
    ///   - timeout: How long.
    /// - Throws: ``ProcessFailure``, or a decoding error.
    public func output<Output: Decodable>(
        as type: Output.Type,
        timeout: Duration = .seconds(60)
    ) async throws -> Output {
        try CeleryDecoder().decode(type, from: try await output(timeout: timeout))
    }

    private func summary() async throws -> ProcessSummary {
        guard let found = try await engine.summary(of: id) else { throw ProcessMissing(id: id) }
        return found
    }
}

/// A process that has no output: it did not complete, or not yet.
public struct ProcessFailure: Error, Sendable, Hashable, CustomStringConvertible {
    public var id: String
    /// `failed`, `cancelled`, `undone`; or what it was when the time was up.
    public var status: String
    public var reason: String?

    public var description: String { "process \(id) is \(status)\(reason.map { ": \($0)" } ?? "")" }
}
