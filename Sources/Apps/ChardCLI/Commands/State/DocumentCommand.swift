import ArgumentParser
import CeleryWorker
import ChardBuiltinTasks

/// `chard session` and `chard agent`, which have the same subcommands for their two kinds of documents.
struct DocumentCommand<Kind: DocumentKind>: AsyncParsableCommand {
    static var configuration: CommandConfiguration {
        CommandConfiguration(
            commandName: Kind.name,
            abstract: "Read, change and watch \(Kind.noun)s.",
            discussion: """
                They are JSON documents with a version, stored in the Redis of state.url or the result backend.

                EXAMPLES:
                  chard -A shop \(Kind.name) write cart-42 '{"items": 2}' --ttl 1h
                  chard -A shop \(Kind.name) read cart-42
                """,
            subcommands: [Create.self, Read.self, Write.self, Delete.self, Expire.self, Watch.self]
        )
    }

    private static var ttlHelp: ArgumentHelp {
        ArgumentHelp("The time to live, such as 30m or 7d, or never. Default: \(Kind.defaultTTL).")
    }

    struct Create: StateSubcommand {
        static var configuration: CommandConfiguration {
            CommandConfiguration(
                commandName: "create",
                abstract: "Store new data and print its version. Fails if the ID exists."
            )
        }

        @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
        @OptionGroup var output: JSONOption
        @Argument(help: "The ID.") var id: String
        @Argument(help: "The data as JSON, or - to read it from standard input.") var data = "{}"
        @Option(help: ttlHelp) var ttl: TimeToLive?

        func run(_ celery: Celery) async throws {
            let value = try StateInput.json(data)
            let version = try await celery.audited("\(Kind.name)-create", id) {
                try await Kind.store(celery).create(id, value, ttl: ttl?.expiry ?? .default)
            }
            show(StateValues.written(id, version: version), or: "\(version)")
            output.confirm("Created the \(Kind.noun) \(id).")
        }
    }

    struct Read: StateSubcommand {
        static var configuration: CommandConfiguration {
            CommandConfiguration(
                commandName: "read",
                abstract: "Print the version, the time to live and the data. Exits with 1 if the ID does not exist.",
                aliases: ["get"]
            )
        }

        @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
        @OptionGroup var output: JSONOption
        @Argument(help: "The ID.") var id: String

        func run(_ celery: Celery) async throws {
            let store = Kind.store(celery)
            guard let document = try await store.read(id, as: CeleryValue.self) else {
                throw StateMissing(noun: Kind.noun, id: id)
            }
            let ttl = try await store.timeToLive(id)
            let expiry = ttl.map { "expires in \(Int($0.secondsValue.rounded(.up))) s" } ?? "never expires"
            show(
                StateValues.document(id, document, ttl: ttl),
                or: "version \(document.version), \(expiry)\n\(ReplyText.json(document.value))"
            )
        }
    }

    struct Write: StateSubcommand {
        static var configuration: CommandConfiguration {
            CommandConfiguration(
                commandName: "write",
                abstract: "Create or replace the data, restart its time to live, and print the new version.",
                aliases: ["set"]
            )
        }

        @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
        @OptionGroup var output: JSONOption
        @Argument(help: "The ID.") var id: String
        @Argument(help: "The data as JSON, or - to read it from standard input.") var data: String
        @Option(help: "Fail unless this version is stored.") var ifVersion: Int?
        @Option(help: ttlHelp) var ttl: TimeToLive?

        func run(_ celery: Celery) async throws {
            let value = try StateInput.json(data)
            let version = try await celery.audited("\(Kind.name)-write", id) {
                try await Kind.store(celery).write(id, value, ifVersion: ifVersion, ttl: ttl?.expiry ?? .default)
            }
            show(StateValues.written(id, version: version), or: "\(version)")
            output.confirm("Stored version \(version) of the \(Kind.noun) \(id).")
        }
    }

    struct Delete: StateSubcommand {
        static var configuration: CommandConfiguration {
            CommandConfiguration(commandName: "delete", abstract: "Delete the data. This cannot be undone.")
        }

        @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
        @OptionGroup var output: JSONOption
        @Argument(help: "The ID.") var id: String
        @Option(help: "Fail unless this version is stored.") var ifVersion: Int?

        func run(_ celery: Celery) async throws {
            try await delete(Kind.noun, id: id, action: "\(Kind.name)-delete", celery: celery) {
                try await Kind.store(celery).delete(id, ifVersion: ifVersion)
            }
        }
    }

    struct Expire: StateSubcommand {
        static var configuration: CommandConfiguration {
            CommandConfiguration(commandName: "expire", abstract: "Set the time to live until the next write.")
        }

        @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
        @OptionGroup var output: JSONOption
        @Argument(help: "The ID.") var id: String
        @Argument(help: "The time to live, such as 30m or 7d, or never.") var ttl: TimeToLive

        func run(_ celery: Celery) async throws {
            try await celery.audited("\(Kind.name)-expire", id, details: ttl.text) {
                guard try await Kind.store(celery).expire(id, ttl.expiry) else {
                    throw StateMissing(noun: Kind.noun, id: id)
                }
            }

            let seconds: CeleryValue = ttl.duration.map { .double($0.secondsValue) } ?? .null
            let expiry = ttl.duration == nil ? "never expires." : "expires in \(ttl.text)."
            show(["id": .string(id), "ttl": seconds], or: "The \(Kind.noun) \(id) " + expiry)
        }
    }

    struct Watch: StateSubcommand {
        static var configuration: CommandConfiguration {
            CommandConfiguration(commandName: "watch", abstract: "Print each change as it happens.")
        }

        @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
        @OptionGroup var output: JSONOption
        @Argument(help: "The ID. Default: all.") var id: String?

        func run(_ celery: Celery) async throws { await follow(try await Kind.store(celery).watch(id)) }
    }
}
