import ArgumentParser
import CeleryWorker
import ChardRedis
import ChardServices
import Foundation

/// `chard beat import`: imports the periodic tasks of other schedulers.
struct BeatImportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Import periodic tasks from RedBeat or django-celery-beat.",
        discussion: """
            EXAMPLES:
              chard -A shop beat import redbeat --dry-run
              python manage.py dumpdata django_celery_beat > schedules.json
              chard -A shop beat import django schedules.json
            """,
        subcommands: [BeatImportRedBeat.self, BeatImportDjango.self]
    )
}

/// The options and the work that all subcommands of `chard beat import` share.
struct ImportOptions: ParsableArguments {
    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    @Flag(help: "Show the tasks without importing them.")
    var dryRun = false

    @Flag(help: "Replace existing periodic tasks of the same name. By default they are kept.")
    var overwrite = false

    /// Imports the tasks that can be imported, and reports the others.
    func importSchedules(_ schedules: [ForeignSchedule]) async throws {
        let celery = Celery(configuration: try settings.load().quiet)
        defer { celery.close() }
        let control = try BeatControl(celery)

        var importedCount = 0
        var failedCount = 0
        for schedule in schedules {
            do {
                if try await importSchedule(schedule, with: control, celery: celery) { importedCount += 1 }
            } catch let error as RedisError {
                // The remaining tasks would fail in the same way.
                throw error
            } catch {
                failedCount += 1
                StandardError.write("\(schedule.name): cannot be imported: \(error)")
            }
        }

        if !dryRun { Confirmation.show("Imported \(importedCount.counted("periodic task")).") }
        if importedCount > 0, let caveat = try await celery.scheduleOwnership().owner().caveat {
            StandardError.write("note: \(caveat)")
        }
        if failedCount > 0 { throw ExitCode.failure }
    }

    /// Imports one task, or prints its definition in a dry run. Returns whether it was imported.
    private func importSchedule(
        _ schedule: ForeignSchedule,
        with control: BeatControl,
        celery: Celery
    ) async throws -> Bool {
        let plan = try await control.plan(schedule, overwrite: overwrite)
        for note in plan.notes { StandardError.write("\(schedule.name): \(note)") }

        if case .keep(let isEqual) = plan.action {
            if isEqual { StandardError.write("\(schedule.name): already exists with the same definition") }
            if !dryRun { try await control.apply(plan) }
            return false
        }

        if dryRun {
            let text = String(decoding: YAMLEncoder.encode(.map(plan.definition)), as: UTF8.self)
            print("\(schedule.name): \(text)", terminator: "")
            return false
        }

        try await celery.audited("schedule-set", schedule.name, details: "imported") {
            try await control.apply(plan)
        }
        print(schedule.name)
        return true
    }
}

/// `chard beat import redbeat`: reads RedBeat's schedule from Redis.
struct BeatImportRedBeat: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "redbeat",
        abstract: "Import from RedBeat's keys in Redis. The keys are not changed."
    )

    @OptionGroup var options: ImportOptions

    @Option(help: "The URL of RedBeat's Redis (redbeat_redis_url). Default: result_backend.url.")
    var url: String?

    @Option(help: "The prefix of RedBeat's keys (redbeat_key_prefix).")
    var prefix = "redbeat:"

    @Option(help: "The Celery app's time zone, for crontabs. Default: that of RedBeat's last run, or beat.timezone.")
    var timezone: String?

    func validate() throws {
        guard let timezone, TimeZone(identifier: timezone) == nil else { return }
        throw ValidationError("--timezone \(timezone) is not a known time zone; use a name such as Europe/Berlin")
    }

    func run() async throws {
        let configuration = try options.settings.load().quiet
        let givenURL = try url.map { try RedisURL($0, tls: configuration.tls) }
        guard let url = givenURL ?? configuration.resultBackend.url else { throw BeatError.noRedis }

        let client = RedisClient(url: url)
        defer { client.close() }
        let entries = try await readEntries(with: client, at: url)

        let zone = configuration.beat.zone
        let fallbackZone = zone == .gmt ? "UTC" : zone.identifier
        try await options.importSchedules(ForeignSchedule.all(redBeat: entries, zone: timezone, fallback: fallbackZone))
    }

    /// RedBeat lists its entries' keys in a sorted set, and stores each entry as a hash.
    private func readEntries(with client: RedisClient, at url: RedisURL) async throws -> [RedBeatEntry] {
        let keys = try await client.send(RedisCommand("ZRANGE", key: "\(prefix):schedule", "0", "-1")).array ?? []
        guard !keys.isEmpty else {
            throw ValidationError(
                "\(url) has no RedBeat schedule at \(prefix):schedule; check --url and --prefix"
            )
        }

        var entries: [RedBeatEntry] = []
        for key in keys.compactMap(\.text) {
            guard let definition = try await client.send(RedisCommand("HGET", key: key, "definition")).bytes else {
                continue
            }
            let meta = try await client.send(RedisCommand("HGET", key: key, "meta")).bytes
            entries.append(RedBeatEntry(name: String(key.dropFirst(prefix.count)), definition: definition, meta: meta))
        }
        return entries
    }
}

/// `chard beat import django`: reads a dump of django-celery-beat's tables.
struct BeatImportDjango: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "django",
        abstract: "Import from the output of `manage.py dumpdata django_celery_beat`.",
        discussion: """
            Django's start_time and expires become start_time and end_time. Exchanges and routing keys are dropped.
            """
    )

    @OptionGroup var options: ImportOptions

    @Argument(help: "The dump file, or - for standard input.")
    var file: String

    func run() async throws {
        let handle = file == "-" ? FileHandle.standardInput : FileHandle(forReadingAtPath: file)
        guard let handle, let data = try? handle.readToEnd() ?? Data() else {
            throw CeleryError.notRunning("cannot read \(file); check its path and permissions")
        }
        try await options.importSchedules(ForeignSchedule.all(django: Array(data)))
    }
}
