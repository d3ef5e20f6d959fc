import CeleryProtocol
import ChardChildProcesses
import ChardPython
import ChardServices
import Logging
import Synchronization

/// Reloads the Python app. Its counterpart in Python is `_main/reloading.py`.
extension WorkerCore {
    /// With `--reload`, calls `reload` after each change of the app's files, until the worker stops.
    func watchSources(_ reload: () -> Void) async {
        guard let pool = python?.pool, let sources = pool.app.sources else { return }
        guard await waitDuringStartup(until: { pool.hasStarted }) else { return }
        while let change = await sources.nextChange(isOver: { [shutdown] in shutdown.hasBegun }) {
            logger.notice("\(change)")
            reload()
        }
    }

    /// Reloads the app, and returns true if the whole worker must restart for that, as Celery's does. With
    /// `worker.overlap_reloads` or `--reload`, it first tries to import the app beside the running code, and to replace
    /// only the Python processes.
    func reloadPython() async -> Bool {
        guard let python, let settings = configuration.python else { return true }
        let pool = python.pool
        // No reply means that the main process has exited or the worker is stopping.
        let inspection = try? await python.value("inspect_for_reload")
        guard !shutdown.hasBegun else { return false }

        func restart(_ reason: String) -> Bool {
            logger.notice("restarting when the running tasks have finished: \(reason)")
            restartsBesideThreads.store(inspection?["has_lasting_threads"]?.boolValue == true, ordering: .relaxed)
            return true
        }

        guard configuration.worker.overlapsReloads || pool.app.sources != nil else {
            return restart("worker.overlap_reloads is off")
        }
        let obstacle = inspection?["obstacle"]?.stringValue
        if let obstacle, inspection?["allows_second_import"]?.boolValue != true { return restart(obstacle) }

        do {
            logger.notice("reloading the app")
            let loader = try await PythonLoader.start(pool.app.program, .reload)
            pool.app.sources?.add(loader.sources)
            let isUnchanged = loader.manifest == pool.app.manifest && !settings.haveFilesChanged(configuration.file)
            guard pool.kind.forks, isUnchanged, obstacle == nil else {
                loader.server.kill()
                try AppSettings.read(loader.manifest)
                let otherReason = isUnchanged ? "only the prefork pool has children" : "tasks or settings have changed"
                return restart(obstacle ?? otherReason)
            }

            await pool.adopt(loader)
            guard await waitDuringStartup(until: { pool.isReady }) else { return false }
            logger.notice("reloaded the app; running tasks finish with the old code\(versionNote)")
            return false
        } catch let needed as PythonLoader.RestartNeeded {
            return restart(needed.reason)
        } catch is CancellationError {
            return false
        } catch {
            let action = pool.app.sources == nil ? "send HUP again" : "save the file"
            logger.error("\(error)\nThe worker keeps running the old code. Fix the error and \(action).")
            return false
        }
    }
}
