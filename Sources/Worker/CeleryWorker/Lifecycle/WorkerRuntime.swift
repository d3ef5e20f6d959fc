import Logging
import ServiceLifecycle

/// A worker with the parts that run beside it. It handles no signals, and does not end the process.
package final class WorkerRuntime: Sendable {
    let worker: Worker
    private let beat: Beat?
    private let companion: (any ProcessCompanion)?

    private var celery: Celery { worker.core.celery }

    package init(_ celery: Celery, companion: (any ProcessCompanion)?, sendsPeriodicTasks: Bool) throws {
        worker = try Worker(celery)
        beat = sendsPeriodicTasks ? try Beat(celery) : nil
        self.companion = companion
    }

    /// Prepares the program once its tasks are registered. In a child of `pool: .processes`, it runs them and never
    /// returns.
    package static func prepare(_ celery: Celery, companion: (any ProcessCompanion)?) async throws {
        try await PoolServer.serveIfChild(celery)
        await companion?.prepare()
        for warning in celery.configuration.warnings { celery.logger.warning("\(warning)") }
    }

    /// Runs until the worker has shut down. It leaves the client's connections open.
    ///
    /// - Parameters:
    ///   - services: The services that start before the first task, and stop after the last.
    ///   - isChard: Whether the program is `chard` itself, which has no Swift tasks of a user.
    func run(services: [any Service], isChard: Bool = false) async throws {
        do {
            try await CertificateCheck(celery: celery).run()
            try await companion?.begin(worker)
            worker.onStop { [companion] in Task { await companion?.withdraw() } }
            if try await passImageGuard(isChard: isChard) {
                try await ProgramServices(services, of: worker).run { try await self.consume() }
            }
        } catch {
            await finish()
            throw error
        }
        await finish()
    }

    /// Checks the worker's image, and has it recorded when the worker is ready. Returns false if a shutdown begins
    /// first.
    private func passImageGuard(isChard: Bool) async throws -> Bool {
        guard let imageGuard = WorkerImageGuard(celery, isChard: isChard) else { return true }
        guard try await imageGuard.allowsStart(unless: worker.core.shutdown) else { return false }
        worker.core.background.add { [core = worker.core] in await imageGuard.record(whenReady: core) }
        return true
    }

    /// Runs as a service of the app's own group.
    ///
    /// - Throws: `CeleryError` after a graceful shutdown, if the program must be restarted to read changed settings.
    package func runAsService(services: [any Service]) async throws {
        // The worker runs in a task of its own, because shutting down calls servers, which a cancelled task cannot do.
        let workerTask = Task { try await runUntilRestart(services: services) }
        try await withTaskCancellationOrGracefulShutdownHandler {
            try await workerTask.value
        } onCancelOrGracefulShutdown: { [worker] in
            worker.stop()
        }
    }

    /// Runs the worker, and stops it when its settings or a secret have changed.
    private func runUntilRestart(services: [any Service]) async throws {
        let restart = Task { [worker] in
            let isNeeded = await worker.core.needsRestart()
            if isNeeded { worker.stop() }
            return isNeeded
        }
        defer { restart.cancel() }
        try await run(services: services)
        restart.cancel()
        guard await restart.value else { return }
        throw CeleryError.notRunning("the worker has stopped, because its settings or a secret changed; restart it")
    }

    /// Runs the worker, with the embedded beat if there is one.
    private func consume() async throws {
        let beatTask = Task { await beat?.run() }
        let beatWatch = Task { await beat?.watchForOtherBeats() }
        defer {
            beat?.stop()
            beatWatch.cancel()
        }
        try await worker.run()
        beat?.stop()
        _ = await beatTask.value
    }

    private func finish() async {
        await companion?.end()
        await celery.closeState()
        await celery.flushTraces()
    }
}
