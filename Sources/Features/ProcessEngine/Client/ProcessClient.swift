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
    /// The environment variable with the default database.
    private static let variable = "CHARD_PROCESSES_URL"

    private let engine: ProcessEngine

    /// Connects on first use.
    ///
    /// - Parameters:
    ///   - celery: Supplies the settings and the logger. Workers send the steps, not this client.
    ///   - database: A URL such as `postgres://user@host:5432/database`. The default is `CHARD_PROCESSES_URL`.
    /// - Throws: An error if the URL is invalid.
    public init(_ celery: Celery, database: String? = nil) throws {
        guard let url = database ?? ProcessInfo.processInfo.environment[Self.variable], !url.isEmpty else {
            throw ProcessRefusal("no database is configured for processes; pass its URL, or set \(Self.variable)")
        }
        let configuration = celery.configuration
        // A program that has not registered the `processes` section knows only the shared `tls` block.
        let ownTLS = configuration.section(ProcessSettings.self).tls
        let block = ownTLS.isSet ? ownTLS : configuration.sharedTLS
        engine = ProcessEngine(celery, try PostgresURL(url, in: configuration.environment, tls: block))
    }

    /// Publishes a definition for all workers.
    ///
    /// - Parameters:
    ///   - process: The definition.
    ///   - publisher: Recorded as the publisher. The default is this program.
    /// - Returns: Whether the version is new. A published version never changes.
    /// - Throws: An error if the version is published with different content, or the database is unavailable.
    @discardableResult
    public func publish(_ process: DurableProcess, by publisher: String? = nil) async throws -> Bool {
        let publisherName = publisher ?? ProcessInfo.processInfo.processName
        return try await engine.publish(process.yaml, file: process.definition.title, by: publisherName).isNew
    }

    /// Starts a process from a definition in this program.
    ///
    /// - Parameters:
    ///   - process: A published definition.
    ///   - input: Its input.
    ///   - project: The project that it belongs to.
    ///   - id: Any string of 1 to 255 bytes, or nil for a new UUID. Repeating a start with the same ID returns the same
    ///     process. With a different name, project or input it throws ``ProcessConflict``.
    ///   - signal: Sent atomically with the start. If the process exists, it gets the signal, whatever its input is.
    /// - Throws: An error if the input is invalid, or the database is unavailable.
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

    /// Starts a published process by name.
    ///
    /// - Parameters:
    ///   - name: The name of the process.
    ///   - version: A version, or a range such as `^2`. The default is the latest release.
    ///   - input: Its input.
    ///   - project: The project that it belongs to.
    ///   - id: Any string of 1 to 255 bytes, or nil for a new UUID. Repeating a start with the same ID returns the same
    ///     process. With a different name, project or input it throws ``ProcessConflict``.
    ///   - signal: Sent atomically with the start. If the process exists, it gets the signal, whatever its input is.
    /// - Throws: An error if no version matches, the input is invalid, or the database is unavailable.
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

    /// A handle for a process that any client has started.
    ///
    /// - Parameter id: A ``ProcessRun/id``, or the ID of the task `chard.process.start`.
    public func run(_ id: String) -> ProcessRun { ProcessRun(id: id, engine: engine) }

    /// Closes the connections to the database.
    public func close() async { await engine.close() }
}
