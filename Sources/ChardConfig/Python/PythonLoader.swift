import CeleryProtocol
import ChardChildProcesses
import Synchronization

/// The Python process that has imported the app and forks the children that run its tasks.
package final class PythonLoader: Sendable {
    package let server: ForkServer
    package let manifest: PythonManifest
    /// Begins when the process has exited.
    package let exit: Shutdown

    private init(server: ForkServer, manifest: PythonManifest, exit: Shutdown) {
        self.server = server
        self.manifest = manifest
        self.exit = exit
    }

    /// Starts Python and waits until it has imported the app. Python prints its own errors.
    package static func start(_ program: PythonProgram, _ mode: PythonProgram.Mode) async throws -> PythonLoader {
        let exit = Shutdown()
        let (reports, report) = AsyncStream<Result<[UInt8], CeleryError>>.makeStream()
        let callbacks = ForkServer.Callbacks(
            onFrame: { report.yield(.success($0)) },
            onEnd: { end in
                exit.begin()
                report.yield(.failure(failure(end, program)))
                report.finish()
            }
        )
        let server = try ForkServer(program.request(mode), threadName: "chard-python", callbacks)
        // Otherwise a container that is killed for starting too slowly leaves an empty log.
        let reminder = Task {
            try await Task.sleep(for: .seconds(30))
            StandardError.write("note: still importing the Celery app \(program.arguments[1]) after 30 s")
        }
        defer { reminder.cancel() }
        do {
            guard let first = await reports.first(where: { _ in true }) else { throw CancellationError() }
            let value = try JSONParser.parse(try first.get())
            if let text = value["usage_error"]?.stringValue { throw PythonUsageError(description: text) }
            let manifest = try PythonManifest(value)
            return PythonLoader(server: server, manifest: manifest, exit: exit)
        } catch {
            server.kill()
            throw error
        }
    }

    /// Asks the process to exit, and kills it if its exit handlers take too long.
    package func close() {
        server.close()
        let timer = Task { [server] in
            if (try? await Task.sleep(for: .seconds(10))) != nil { server.kill() }
        }
        exit.onBegin { timer.cancel() }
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
