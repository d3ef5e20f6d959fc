public import ArgumentParser

/// The options by which every command finds its settings.
public struct SettingsOptions: ParsableArguments {
    package static let title = "Common options"

    @Option(name: [.customShort("A"), .long], help: SettingsOptions.appHelp)
    private var app: String?

    @Option(
        help: "With -A, the interpreter. Default: CHARD_PYTHON, the wheel's Python, the active virtualenv, or python3.",
        completion: .file()
    )
    private var python: String?

    @Option(help: "With -A, the directory from which to import the app.", completion: .directory)
    private var workdir: String?

    @Option(
        name: .long,
        help: "Settings file. Default: CHARD_CONFIG, then ./queues.yaml, then /etc/chard/queues.yaml.",
        completion: .file()
    )
    public var config: String?

    @Option(name: .shortAndLong, help: "Broker URL, or several separated by ';'. Overrides CELERY_BROKER_URL.")
    public var broker: String?

    @Option(name: .long, help: "URL of the Redis result backend, or none. Overrides CELERY_RESULT_BACKEND.")
    public var resultBackend: String?

    @Option(name: .long, help: "URL of RabbitMQ's management API.")
    public var management: String?

    public init() {}

    package static var appHelp: ArgumentHelp {
        "Your Celery app, e.g. shop or shop.celery:app. Default: CELERY_APP. Its settings become the defaults."
    }

    public func validate() throws { try rejectWithoutApp(["-A": app, "--python": python, "--workdir": workdir]) }

    public var overrides: ConfigurationOverrides {
        var overrides = ConfigurationOverrides()
        overrides.file = config
        overrides.broker = broker
        overrides.resultBackend = resultBackend
        overrides.management = management
        return overrides
    }

    /// Reads the settings of this process.
    public func load() throws(ConfigurationError) -> WorkerConfiguration {
        try WorkerConfiguration.load(overrides: overrides)
    }

    /// For a process that goes on: reads the settings and logs what is doubtful in them.
    ///
    /// - Parameters:
    ///   - logLevel: that of the command line, if it says one.
    ///   - logFormat: the same.
    package func celery(logLevel: String?, logFormat: String? = nil) throws(ConfigurationError) -> Celery {
        var overrides = overrides
        overrides.logLevel = logLevel
        overrides.logFormat = logFormat
        let celery = Celery(configuration: try WorkerConfiguration.load(overrides: overrides))
        for warning in celery.configuration.warnings { celery.logger.warning("\(warning)") }
        return celery
    }
}
