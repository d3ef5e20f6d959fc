import CeleryWorker

extension Logger {
    /// For commands and reports, which show the errors of the stores themselves.
    package static var errorsOnly: Logger { CeleryLogHandler.logger(level: .critical) }
}
