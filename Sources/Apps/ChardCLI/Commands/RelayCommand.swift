import ArgumentParser
import CeleryWorker
import ChardOutbox
import ChardPostgres
import Cluster
import ProcessEngine

/// `chard relay`: publishes what transactions have put into a database's outbox.
struct RelayCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "relay",
        abstract: "Publish tasks from the transactional outbox.",
        discussion: """
            The outbox is a table in PostgreSQL. A task that you add to it is sent only if your transaction commits. \
            You can run several relays against one database. Only one is active, and another takes over if it dies or \
            freezes.

            EXAMPLES:
              chard -A shop relay install --database postgres://shop@db/shop
              chard -A shop relay --database postgres://shop@db/shop
            """,
        subcommands: [RelayRunCommand.self, RelayInstallCommand.self],
        defaultSubcommand: RelayRunCommand.self
    )
}

/// The options that select the outbox's database.
struct RelayDatabase: ParsableArguments {
    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    @Option(name: .long, help: "The database URL, e.g. postgres://user@host:5432/database. Default: relay.url.")
    var database: String?

    /// Returns the URL of `--database`, or else that of `relay.url`.
    func url(_ configuration: WorkerConfiguration) throws -> PostgresURL {
        let relay = configuration.section(RelaySettings.self)
        if let database { return try PostgresURL(database, in: configuration.environment, tls: relay.tls) }
        guard let url = relay.url else {
            throw ValidationError("no database is configured; set relay.url or CHARD_RELAY_URL, or pass --database")
        }
        return url
    }
}

/// `chard relay run`, which is also `chard relay` without a subcommand.
struct RelayRunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Publish tasks until SIGTERM or Ctrl-C."
    )

    @OptionGroup var database: RelayDatabase

    @OptionGroup var logging: LoggingOptions

    func run() async throws {
        let celery = try database.settings.celery(logLevel: logging.loglevel, logFormat: logging.logFormat)
        defer { celery.close() }

        let interval = celery.configuration.section(RelaySettings.self).interval
        let relay = Relay(celery, try database.url(celery.configuration), interval: interval)
        let companion = try ClusterMember.companion(for: celery)
        await companion?.prepare()
        let needsRestart = try await relay.runUntilSignal(companion: companion, celery: celery) { await $0.run() }
        if needsRestart { await celery.restartProgram() }
    }
}

/// `chard relay install`: creates the outbox's tables and functions.
struct RelayInstallCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "install",
        abstract: "Create or upgrade the outbox and the chard.enqueue function in the database."
    )

    @OptionGroup var database: RelayDatabase

    @Flag(help: "Print the SQL instead of running it, for use in your own migration.")
    var print = false

    func run() async throws {
        guard !print else { return Swift.print(OutboxSchema.sql) }

        let configuration = try database.settings.load().quiet
        let pool = PostgresPool(try database.url(configuration), logger: CeleryLogHandler.logger(level: .error))
        do {
            try await pool.withConnection { try await $0.script(OutboxSchema.sql) }
        } catch {
            await pool.close()
            throw error
        }
        await pool.close()
        Confirmation.show("The outbox is installed and up to date. Run `chard relay` to publish its tasks.")
    }
}
