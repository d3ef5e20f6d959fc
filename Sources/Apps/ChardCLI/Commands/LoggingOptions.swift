import ArgumentParser

/// How much a program that runs until it is ended logs, and in which form.
struct LoggingOptions: ParsableArguments {
    @Option(name: .shortAndLong, help: "debug, info, warning, error or critical. Default: info.")
    var loglevel: String?

    @Option(help: "text (Celery's format), json or logfmt. Default: worker.log_format.")
    var logFormat: String?
}
