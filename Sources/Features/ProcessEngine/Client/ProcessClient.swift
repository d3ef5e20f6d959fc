public import CeleryWorker
import ChardDurableProcesses
import ChardPostgres
import Foundation

/// Publishes and starts processes from a program of your own. Workers with the same database drive them.
///
/// ```swift
/// let processes = try ProcessClient(celery, database: "postgres://app@db:5432/shop")
/// try await processes.publish(order)
/// let receipt = try await processes.start(order, ["order_id": 7]).output()
/// ```
public final class ProcessClient: Sendable {
    private static let variable = "CHARD_PROCESSES_URL"

    private let engine: ProcessEngine

    /// Connects when it is first needed.
    ///
    /// - Parameters:
    ///   - celery: Supplies the settings and the logger. Workers send the steps, not this client.
    ///   - database: As in `postgres://user@host:5432/database`; nil: what `CHARD_PROCESSES_URL` says.
    /// - Throws: An error that says what is wrong with the address.
    public init(_ celery: Celery, database: String? = nil) throws {
        guard let url = database ?? ProcessInfo.processInfo.environment[Self.variable], !url.isEmpty else {
            throw ProcessRefusal("no database is configured for processes; pass its URL, or set \(Self.variable)")
        }
        let configuration = celery.configuration
        // A program that has not registered the section knows only the shared block.
        let own = configuration.section(ProcessSettings.self).tls
        let block = own.isSet ? own : configuration.sharedTLS
        engine = ProcessEngine(celery, try PostgresURL(url, in: configuration.environment, tls: block))
    }

    /// Makes a definition known to all workers.
    ///
    /// - Parameters:
    ///   - process: The definition.
    ///   - publisher: Who does it; nil: this program.
    /// - Returns: Whether it is new: a version that is there already stays as it is.
    /// - Throws: An error when that version says something else, or the database does not answer.
    @discardableResult
    public func publish(_ process: DurableProcess, by publisher: String? = nil) async throws -> Bool {
        let who = publisher ?? ProcessInfo.processInfo.processName
        return try await engine.publish(process.yaml, file: process.definition.title, by: who).isNew
    }

    /// Starts a process as it is defined here.
    ///
    /// - Parameters:
    ///   - process: What was published.
    ///   - input: Its input.
    ///   - project: Whose it is.
    ///   - id: Any string of 1 to 255 bytes, or nil for a new UUID. Repeating a start with the same ID returns the same
    ///     process. With a different name, project or input it throws ``ProcessConflict``.
    ///   - signal: Sent atomically with the start. If the process exists, it gets the signal, whatever its input is.
    /// - Throws: An error when the input is wrong, or the database does not answer.
    @discardableResult
    public func start(
        _ process: DurableProcess,
        _ input: CeleryMap = [:],
        project: String? = nil,
        id: String? = nil,
        signal: ProcessSignalRequest? = nil
    ) async throws -> ProcessRun {
        try await start(process.name, version: process.version, input, project: project, id: id, signal: signal)
    }

    /// Starts a process that somebody has published.
    ///
    /// - Parameters:
    ///   - name: What it is called.
    ///   - version: One or a range, such as `^2`; nil: the latest release.
    ///   - input: Its input.
    ///   - project: Whose it is.
    ///   - id: Any string of 1 to 255 bytes, or nil for a new UUID. Repeating a start with the same ID returns the same
    ///     process. With a different name, project or input it throws ``ProcessConflict``.
    ///   - signal: Sent atomically with the start. If the process exists, it gets the signal, whatever its input is.
    /// - Throws: An error when there is none, the input is wrong, or the database does not answer.
    @discardableResult
    public func start(
        _ name: String,
        version: String? = nil,
        _ input: CeleryMap = [:],
        project: String? = nil,
        id: String? = nil,
        signal: ProcessSignalRequest? = nil
    ) async throws -> ProcessRun {
        var start = ProcessStart(name, version: try ProcessStart.range(version), input: input, project: project)
        start.signal = signal.map { ($0.name, $0.value, $0.id) }
        return ProcessRun(id: try await engine.start(start, id: id), engine: engine)
    }

    /// A process that was started before, by whomever.
    ///
    /// - Parameter id: As ``ProcessRun/id`` was, or that of the task `chard.process.start`.
    public func run(_ id: String) -> ProcessRun { ProcessRun(id: id, engine: engine) }

    /// Closes the connections to the database.
    public func close() async { await engine.close() }
}
