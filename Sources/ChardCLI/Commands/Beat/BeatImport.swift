import ArgumentParser
import CeleryWorker
import ChardRedis
import Foundation

/// `chard beat import`: takes over the periodic tasks of other schedulers.
struct BeatImportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Import periodic tasks from RedBeat or django-celery-beat.",
        subcommands: [BeatImportRedBeat.self, BeatImportDjango.self]
    )
}

struct ImportOptions: ParsableArguments {
    @OptionGroup var settings: SettingsOptions

    @Flag(help: "Show the tasks without importing them.")
    var dryRun = false

    /// Sets what can be read, and tells the others.
    func take(_ schedules: [ForeignSchedule]) async throws {
        let celery = Celery(configuration: try settings.load().quiet)
        defer { celery.close() }
        let control = try BeatControl(celery)
        var failed = 0
        for schedule in schedules {
            do {
                let definition = try schedule.definition.get()
                for note in schedule.notes { StandardError.write("\(schedule.name): \(note)") }
                if dryRun {
                    print(
                        "\(schedule.name): \(String(decoding: YAMLEncoder.encode(.map(definition)), as: UTF8.self))",
                        terminator: ""
                    )
                } else {
                    try await celery.audited("schedule-set", schedule.name, details: "imported") {
                        _ = try await control.store(definition, schedule.name)
                    }
                    print(schedule.name)
                }
            } catch let error as RedisError {
                throw error
            } catch {
                failed += 1
                StandardError.write("\(schedule.name): cannot be imported: \(error)")
            }
        }
        if failed > 0 { throw ExitCode.failure }
    }
}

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

    func run() async throws {
        let configuration = try options.settings.load().quiet
        guard let url = try url.map({ try RedisURL($0) }) ?? configuration.resultBackend.url else {
            throw BeatError.noRedis
        }
        let client = RedisClient(url: url)
        defer { client.close() }
        let keys = try await client.send(RedisCommand("ZRANGE", key: "\(prefix):schedule", "0", "-1")).array ?? []
        guard !keys.isEmpty else {
            throw ValidationError(
                "\(url) has no RedBeat schedule at \(prefix):schedule; check --url and --prefix"
            )
        }
        var schedules: [ForeignSchedule] = []
        for key in keys.compactMap(\.text) {
            guard let definition = try await client.send(RedisCommand("HGET", key: key, "definition")).bytes else {
                continue
            }
            schedules.append(ForeignSchedule(redBeat: definition, name: String(key.dropFirst(prefix.count))))
        }
        try await options.take(schedules)
    }
}

struct BeatImportDjango: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "django",
        abstract: "Import from the output of `manage.py dumpdata django_celery_beat`."
    )

    @OptionGroup var options: ImportOptions

    @Argument(help: "The dump file, or - for standard input.")
    var file: String

    func run() async throws {
        let data =
            file == "-"
            ? FileHandle.standardInput.readDataToEndOfFile() : try Data(contentsOf: URL(fileURLWithPath: file))
        try await options.take(ForeignSchedule.all(django: Array(data)))
    }
}
