import ArgumentParser
import CeleryWorker
import ChardBuiltinTasks
import ChardState
import Foundation

/// `chard weights`: stores and loads the model weights of `TaskContext.models`.
struct WeightsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "weights",
        abstract: "Manage the model weights that workers share.",
        discussion: """
            They are stored in Redis.

            EXAMPLES:
              chard -A shop weights store ranking ranking.bin
              chard -A shop weights info ranking
            """,
        subcommands: [Store.self, Load.self, Info.self, Delete.self, Watch.self]
    )

    /// How messages refer to a set of weights.
    private static let noun = "model"

    struct Store: StateSubcommand {
        static let configuration = CommandConfiguration(
            commandName: "store",
            abstract: "Store a file as a model's new version."
        )

        @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
        @OptionGroup var output: JSONOption
        @Argument(help: "The name of the model.") var name: String
        @Argument(help: "The file to read, or - for standard input.") var file: String
        @Option(help: "The time to live, such as 30m or 7d. Default: never.") var ttl: TimeToLive?

        func run(_ celery: Celery) async throws {
            let bytes = try StateInput.bytes(ofFile: file, limit: StateOptions().maxModelBytes)
            let info = try await celery.audited("weights-store", name, details: "\(bytes.count) bytes") {
                try await celery.models.store(name, bytes, ttl: ttl?.duration)
            }
            show(weights: name, version: info.version, size: info.size)
            output.confirm("Stored the weights of \(name).")
        }
    }

    struct Load: StateSubcommand {
        static let configuration = CommandConfiguration(
            commandName: "load",
            abstract: "Write a model's weights to a file."
        )

        @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
        @OptionGroup var output: JSONOption
        @Argument(help: "The name of the model.") var name: String
        @Argument(help: "The file to create or replace.") var file: String

        func run(_ celery: Celery) async throws {
            guard let weights = try await celery.models.load(name) else { throw StateMissing(noun: noun, id: name) }
            do {
                try Data(weights.value).write(to: URL(fileURLWithPath: file))
            } catch {
                throw CeleryError.notRunning("cannot write \(file): \(error.localizedDescription)")
            }
            show(weights: name, version: weights.version, size: weights.value.count)
            output.confirm("Wrote the weights of \(name) to \(file).")
        }
    }

    struct Info: StateSubcommand {
        static let configuration = CommandConfiguration(
            commandName: "info",
            abstract: "Print the version and size of a model's weights."
        )

        @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
        @OptionGroup var output: JSONOption
        @Argument(help: "The name of the model.") var name: String

        func run(_ celery: Celery) async throws {
            guard let info = try await celery.models.info(name) else { throw StateMissing(noun: noun, id: name) }
            show(weights: name, version: info.version, size: info.size)
        }
    }

    struct Delete: StateSubcommand {
        static let configuration = CommandConfiguration(
            commandName: "delete",
            abstract: "Delete a model's weights. This cannot be undone."
        )

        @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
        @OptionGroup var output: JSONOption
        @Argument(help: "The name of the model.") var name: String

        func run(_ celery: Celery) async throws {
            try await delete(noun, id: name, action: "weights-delete", celery: celery) {
                try await celery.models.delete(name)
            }
        }
    }

    struct Watch: StateSubcommand {
        static let configuration = CommandConfiguration(
            commandName: "watch",
            abstract: "Print each change as it happens."
        )

        @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
        @OptionGroup var output: JSONOption
        @Argument(help: "The name of the model. Default: all.") var name: String?

        func run(_ celery: Celery) async throws { await follow(try await celery.models.watch(name)) }
    }
}

extension StateSubcommand {
    fileprivate func show(weights name: String, version: Int, size: Int) {
        show(.map(StateValues.weights(name, version: version, size: size)), or: "version \(version), \(size) bytes")
    }
}
