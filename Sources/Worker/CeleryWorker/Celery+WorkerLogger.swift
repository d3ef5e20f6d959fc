import Logging

extension Celery {
    /// Creates a worker's client. It applies the configured log level to the program's own logger, if there is one.
    package static func forWorker(_ configuration: WorkerConfiguration, logger: Logger?) -> Celery {
        var logger = logger
        if let level = configuration.worker.explicitLogLevel { logger?.logLevel = level }
        if configuration.worker.logFormat != .text {
            logger?.warning("worker.log_format has no effect, because this program's own logger formats the lines")
        }
        let celery = Celery(configuration: configuration, logger: logger)
        celery.startTraces()
        return celery
    }
}
