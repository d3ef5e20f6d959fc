import ChardChildProcesses
import ChardPython
import ChardServices
import Logging
import Synchronization

/// Supervises Celery's beat for `worker -B`. Each main process of the app forks and stops its own beat.
final class EmbeddedCeleryBeat: Sendable {
    private struct State {
        /// The beats that may still be running, the newest last.
        var processes: [CeleryBeatProcess] = []
        var serving: Task<Void, Never>?
    }

    private let beat: CeleryBeat
    private let logger: Logger
    private let shutdown: Shutdown
    private let state = Mutex(State())

    /// Returns nil unless the worker runs Celery's beat.
    init?(_ celery: Celery, shutdown: Shutdown) throws {
        guard let manifest = celery.configuration.python?.manifest, manifest.runsCeleryBeat else { return nil }
        beat = try CeleryBeat(celery, manifest: manifest)
        logger = celery.logger
        self.shutdown = shutdown
    }

    /// Connects to the beat of a main process whose bootsteps have not started yet.
    func attach(to loader: PythonLoader) {
        guard loader.manifest.runsCeleryBeat else { return }
        let process: CeleryBeatProcess
        do {
            process = try CeleryBeatProcess(loader)
        } catch {
            // Without its socket, the beat would ignore the lock.
            logger.error("starting Celery's beat: \(error)")
            return loader.server.kill()
        }

        state.withLock { state in
            state.processes = state.processes.filter { $0.exitStatus == nil } + [process]
            state.serving = Task { [previous = state.serving] in
                await previous?.value
                await process.serve(beat)
                if let failure { logger.error("\(failure)") }
            }
        }
    }

    /// Releases the lock. Call it after the app's main process has stopped.
    func finish() async {
        let (processes, serving) = state.withLock { ($0.processes, $0.serving) }
        for process in processes { process.kill() }
        await serving?.value
    }

    var verdict: ProcessHealth.Verdict {
        if let failure { return .hung(failure) }
        return beat.problem.map { .impaired($0) } ?? .fine
    }

    /// Describes the exit of the newest beat, unless the worker has stopped it.
    private var failure: String? {
        guard !shutdown.hasBegun, let status = state.withLock({ $0.processes.last })?.exitStatus else { return nil }
        return "Celery's beat has exited with \(status), so this worker sends no periodic tasks until it is restarted"
    }
}
