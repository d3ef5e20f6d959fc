import CeleryWorker
import Cluster
import Logging
import ProcessEngine

/// `chard worker`: the library's worker command with the built-in tasks.
package enum BuiltinWorker {
    /// Leaves the main actor.
    package static func run(_ options: WorkerCommand) async throws { try await run(options) { _ in } }

    /// - Parameter register: Adds a program's own tasks.
    package nonisolated(nonsending) static func run(
        _ options: WorkerCommand,
        register: (Celery) throws -> Void
    ) async throws {
        let celery = Celery(configuration: try WorkerConfiguration.load(overrides: options.overrides).drivingProcesses)
        celery.startTraces()
        let tasks = BuiltinTasks(celery)
        // An unchanged app's worker must not accept tasks that its owner has never heard of.
        if !celery.configuration.isOnlyPythonApp { tasks.register() }
        try register(celery)
        let companion = try ClusterMember.member(of: celery, targets: tasks.discoveryTargets)
        let processes = ProcessEngine.driving(celery)
        // Reports would wait behind the app's tasks for the same few slots, so such a worker does not drive by default.
        if processes == nil, celery.configuration.python != nil, options.overrides.queues == nil, !celery.isPoolChild,
            celery.configuration.section(ProcessSettings.self).url != nil
        {
            celery.logger.notice(
                "this worker does not drive durable processes. Also run `chard -A APP worker -Q \(ProcessEngine.queue)`"
            )
        }
        try await options.run(celery, companion: companion)
        await processes?.close()
        await tasks.close()
    }
}
