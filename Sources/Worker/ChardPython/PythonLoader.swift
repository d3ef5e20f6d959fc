import CeleryProtocol
import ChardChildProcesses
import ChardServices
import ChardSettings
import Foundation
import OrderedCollections
import Synchronization

/// The Python process that has imported the app. In a worker, it goes on to be Celery's main process.
package final class PythonLoader: Sendable {
    package let server: ForkServer
    package let manifest: PythonManifest
    /// The durable processes that the app has built. Only the command `process` gets them.
    package let processDefinitions: [CeleryValue]
    /// The state that the mode `result` has read. Nil if none is stored.
    let result: ResultMeta?
    /// What the monitor's send form needs to know about the parameters of each task, by its name.
    package let signatures: [String: CeleryMap]
    /// The version of the code that the process has imported.
    package let appVersion: String?
    /// With `--reload`, the folders and files that the app's own code was imported from.
    package let sources: [String]
    /// Whether the process of a command other than `worker` stays until its socket is closed, and can build messages.
    let stays: Bool
    /// Begins when the process has exited.
    package let exit: Shutdown

    /// The new code cannot start beside the old. It is thrown only in the mode `reload`.
    package struct RestartNeeded: Error {
        package let reason: String
    }

    private let exitRecord: ExitRecord

    /// Receives the process's exit status, which may arrive before the loader exists.
    private final class ExitRecord: Sendable {
        let status = Mutex<ExitStatus?>(nil)
    }

    private init(server: ForkServer, report: CeleryValue, exit: Shutdown, exitRecord: ExitRecord) throws {
        self.server = server
        // These fields are not part of the manifest, because new code with an equal manifest needs no restart.
        var fields = report.mapValue ?? [:]
        appVersion = AppVersion(fields.removeValue(forKey: "code")).resolved(in: ProcessInfo.processInfo.environment)
        sources = fields.removeValue(forKey: "sources")?.arrayValue?.compactMap(\.stringValue) ?? []
        stays = fields.removeValue(forKey: "stays") == true
        manifest = try PythonManifest(.map(fields))

        processDefinitions = report["process_definitions"]?.arrayValue ?? []
        result = report["result"].flatMap { ResultMeta($0) }
        let tasks = report["tasks"]?.mapValue ?? [:]
        signatures = Dictionary(tasks.map { ($0.key, $0.value["signature"]?.mapValue ?? [:]) }) { $1 }
        self.exit = exit
        self.exitRecord = exitRecord
    }

    /// The process's exit status. Nil until it has exited.
    package var exitStatus: ExitStatus? { exitRecord.status.withLock { $0 } }

    /// Starts Python and waits until it has imported the app. Python prints its own errors.
    package static func start(_ program: PythonProgram, _ mode: PythonProgram.Mode) async throws -> PythonLoader {
        let exit = Shutdown()
        let exitRecord = ExitRecord()
        let (reports, report) = AsyncStream<Result<[UInt8], CeleryError>>.makeStream()
        let callbacks = ForkServer.Callbacks(
            onFrame: { report.yield(.success($0)) },
            onEnd: { end in
                if case .ended(let status) = end { exitRecord.status.withLock { $0 = status } }
                exit.begin()
                report.yield(.failure(failure(end, program)))
                report.finish()
            }
        )
        let server = try ForkServer(program.request(mode), threadName: "chard-python", callbacks)

        // Without this note, a container that is killed for starting too slowly leaves an empty log.
        let reminder = Task {
            try await Task.sleep(for: .seconds(30))
            StandardError.write("note: still importing the Celery app \(program.arguments[1]) after 30 s")
        }
        defer { reminder.cancel() }

        do {
            guard let first = await reports.first(where: { _ in true }) else { throw CancellationError() }
            let value = try JSONParser.parse(try first.get())
            if let text = value["usage_error"]?.stringValue { throw PythonUsageError(description: text) }
            if let reason = value["restart"]?.stringValue { throw RestartNeeded(reason: reason) }
            if value["exits"]?.boolValue == true {
                await exit.wait()
                throw PythonExit(exitRecord.status.withLock { $0 } ?? .code(1))
            }
            return try PythonLoader(server: server, report: value, exit: exit, exitRecord: exitRecord)
        } catch {
            server.kill()
            throw error
        }
    }

    private static func failure(_ end: FramedChild.End, _ program: PythonProgram) -> CeleryError {
        switch end {
        case .notStarted(let error): .notRunning("\(error); \(program.advice)")
        case .ended(let status):
            .notRunning(
                "importing the Celery app \(program.arguments[1]) failed: \(program.interpreter) exited with \(status)"
            )
        }
    }
}
