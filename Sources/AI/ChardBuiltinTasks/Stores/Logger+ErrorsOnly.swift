import CeleryWorker

extension Logger {
    /// A logger that hides the stores' own messages. It is for commands and reports, which show the stores' errors
    /// themselves.
    package static var errorsOnly: Logger { CeleryLogHandler.logger(level: .critical) }
}
