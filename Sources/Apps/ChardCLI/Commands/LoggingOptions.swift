import ArgumentParser

/// The log level and format of a long-running command.
struct LoggingOptions: ParsableArguments {
    @Option(name: .shortAndLong, help: "debug, info, warning, error or critical. Default: info.")
    var loglevel: String?

    @Option(help: "text (Celery's format), json or logfmt. Default: worker.log_format.")
    var logFormat: String?
}
