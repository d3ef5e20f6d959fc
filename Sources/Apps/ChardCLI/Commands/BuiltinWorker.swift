import CeleryWorker
import ChardBuiltinTasks
import Cluster
import Logging
import ProcessEngine

/// `chard worker`: the library's worker command with the built-in tasks.
enum BuiltinWorker {
    static func run(_ options: WorkerCommand) async throws {
        let celery = Celery(configuration: try WorkerConfiguration.load(overrides: options.overrides).drivingProcesses)
        celery.startTraces()
        let tasks = BuiltinTasks(celery)
        // An unchanged app's worker must not accept tasks that its owner has never heard of.
        if !celery.configuration.isOnlyPythonApp { tasks.register() }
        let companion = try ClusterMember.member(of: celery, targets: tasks.discoveryTargets)
        let processes = ProcessEngine.driving(celery)
        // Reports would wait behind the app's tasks for the same few slots, so such a worker does not drive by default.
        if processes == nil, celery.configuration.python != nil, options.overrides.queues == nil, !celery.isPoolChild,
            celery.configuration.section(ProcessSettings.self).url != nil
        {
            celery.logger.notice(
                "a worker with -A does not drive durable processes. Also run `chard worker -Q \(ProcessEngine.queue)`"
            )
        }
        try await options.run(celery, companion: companion)
        await processes?.close()
        await tasks.close()
    }
}
