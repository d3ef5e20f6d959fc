import CeleryWorker

extension ProcessEngine {
    /// The queue of requests and reports.
    package static let queue = ProcessMessage.queue

    /// Creates and starts the engine of a worker, and registers its tasks.
    ///
    /// - Returns: nil without a database, in a child process of a pool, or if the worker does not consume `queue`.
    package static func driving(_ celery: Celery) -> ProcessEngine? {
        guard let url = celery.configuration.section(ProcessSettings.self).url, !celery.isPoolChild,
            celery.configuration.consumedQueues.contains(where: { $0.name == queue })
        else { return nil }
        let engine = ProcessEngine(celery, url, sendsMessages: true)
        engine.register(in: celery)
        engine.startLoops()
        return engine
    }
}
