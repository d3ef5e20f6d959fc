import CeleryWorker
import Cluster
import Logging
import ProcessEngine

/// The parts of `chard worker` beyond the library's worker: the built-in tasks, durable processes and cluster membership.
package struct BuiltinWorker: Sendable {
    package let celery: Celery
    package let companion: (any ProcessCompanion)?
    private let tasks: BuiltinTasks
    private let processes: ProcessEngine?

    /// - Parameter setUp: Adds a program's own tasks.
    package nonisolated(nonsending) init(
        _ overrides: ConfigurationOverrides,
        logger: Logger?,
        setUp: (Celery) async throws -> Void
    ) async throws {
        celery = Celery.forWorker(try WorkerConfiguration.load(overrides: overrides).drivingProcesses, logger: logger)
        tasks = BuiltinTasks(celery)
        // An unchanged app's worker must not accept tasks that its owner has never heard of.
        if !celery.configuration.isOnlyPythonApp { tasks.register() }
        try await setUp(celery)
        companion = try ClusterMember.member(of: celery, targets: tasks.discoveryTargets)
        processes = ProcessEngine.driving(celery)
        // Reports would wait behind the app's tasks for the same few slots, so such a worker does not drive by default.
        if processes == nil, celery.configuration.python != nil, overrides.queues == nil, !celery.isPoolChild,
            celery.configuration.section(ProcessSettings.self).url != nil
        {
            celery.logger.notice(
                "this worker does not drive durable processes. Also run `chard -A APP worker -Q \(ProcessEngine.queue)`"
            )
        }
    }

    /// Runs the command `chard worker`. It leaves the main actor.
    package static func run(_ options: WorkerCommand) async throws {
        let parts = try await BuiltinWorker(options.overrides, logger: nil) { _ in }
        try await parts.run {
            try await options.run(parts.celery, companion: parts.companion, services: [], isChard: true)
        }
    }

    /// Runs the worker, and then closes the connections to the stores.
    package nonisolated(nonsending) func run(_ worker: () async throws -> Void) async throws {
        var failure: (any Error)?
        do { try await worker() } catch { failure = error }
        // Closing calls servers, which a cancelled task cannot do.
        await Task {
            await processes?.close()
            await tasks.close()
        }.value
        if let failure { throw failure }
    }
}
