import CeleryProtocol
import ChardChildProcesses
import ChardIO
import ChardPython
import ChardServices
import Logging
import Synchronization

/// Reloads the Python app. Its counterpart in Python is `_main/reloading.py`.
extension WorkerCore {
    /// The main process's reply to `inspect_for_reload`.
    private struct ReloadInspection {
        /// Why the Python processes cannot be replaced on their own, or nil if they can.
        let obstacle: String?
        /// Whether the app can be imported a second time in spite of the obstacle.
        let allowsSecondImport: Bool
        let hasLastingThreads: Bool

        /// - Parameter reply: Nil if the main process has exited or the worker is stopping.
        init(_ reply: CeleryValue?) {
            obstacle = reply?["obstacle"]?.stringValue
            allowsSecondImport = reply?["allows_second_import"]?.boolValue ?? false
            hasLastingThreads = reply?["has_lasting_threads"]?.boolValue ?? false
        }
    }

    private enum ReloadOutcome {
        /// The worker needs no restart: it has reloaded the app, keeps the old code after an error, or is stopping.
        case finished
        case needsRestart(reason: String)
    }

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
        let inspection = ReloadInspection(try? await python.value("inspect_for_reload"))
        guard !shutdown.hasBegun else { return false }

        let outcome = await reloadInPlace(
            python.pool,
            inspection: inspection,
            haveSettingsChanged: { settings.haveFilesChanged(configuration.file) }
        )
        guard case .needsRestart(let reason) = outcome else { return false }

        logger.notice("restarting when the running tasks have finished: \(reason)")
        restartsBesideThreads.store(inspection.hasLastingThreads, ordering: .relaxed)
        return true
    }

    /// Replaces only the Python processes, if the settings and the app allow that. An error in the app is logged.
    private func reloadInPlace(
        _ pool: PythonPool,
        inspection: ReloadInspection,
        haveSettingsChanged: () -> Bool
    ) async -> ReloadOutcome {
        guard configuration.worker.overlapsReloads || pool.app.sources != nil else {
            return .needsRestart(reason: "worker.overlap_reloads is off")
        }
        if let obstacle = inspection.obstacle, !inspection.allowsSecondImport { return .needsRestart(reason: obstacle) }

        do {
            logger.notice("reloading the app")
            let loader = try await PythonLoader.start(pool.app.program, .reload)
            pool.app.sources?.add(loader.sources)

            let isUnchanged = loader.manifest == pool.app.manifest && !haveSettingsChanged()
            if let reason = inspection.obstacle ?? Self.restartReason(for: pool, isUnchanged: isUnchanged) {
                loader.server.kill()
                // Invalid settings throw here, so that they cause no restart.
                try AppSettings.read(loader.manifest)
                return .needsRestart(reason: reason)
            }

            await pool.adopt(loader)
            if await waitDuringStartup(until: { pool.isReady }) {
                logger.notice("reloaded the app; running tasks finish with the old code\(versionNote)")
            }
            return .finished
        } catch let needed as PythonLoader.RestartNeeded {
            return .needsRestart(reason: needed.reason)
        } catch is CancellationError {
            return .finished
        } catch {
            let action = pool.app.sources == nil ? "send HUP again" : "save the file"
            let report = "\(error)".splitLines(omittingEmptySubsequences: false).map(String.init)
            let advice = "The worker keeps running the old code. Fix the error and \(action)."
            logger.log(level: .error, lines: report + [advice])
            return .finished
        }
    }

    /// Why the pool cannot take over a new import of the app, or nil if it can.
    private static func restartReason(for pool: PythonPool, isUnchanged: Bool) -> String? {
        guard isUnchanged else { return "tasks or settings have changed" }
        return pool.kind.forks ? nil : "only the prefork pool has children"
    }
}
