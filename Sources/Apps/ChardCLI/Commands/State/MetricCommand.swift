import ArgumentParser
import CeleryWorker
import ChardBuiltinTasks

/// `chard metric`: reads and changes the counters of `TaskContext.metrics`.
struct MetricCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "metric",
        abstract: "Manage the counters that workers share.",
        discussion: """
            They are stored in Redis.

            EXAMPLES:
              chard -A shop metric increment orders paid --by 2
              chard -A shop metric read orders paid
            """,
        subcommands: [Increment.self, Read.self, Delete.self, Watch.self]
    )

    struct Increment: StateSubcommand {
        static let configuration = CommandConfiguration(
            commandName: "increment",
            abstract: "Add to a counter and print its total."
        )

        @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
        @OptionGroup var output: JSONOption
        @Argument(help: "The service that the counter belongs to.") var service: String
        @Argument(help: "The name of the counter.") var name: String
        @Option(parsing: .unconditional, help: "The amount, which may be negative.") var by = 1

        func run(_ celery: Celery) async throws {
            try await celery.audited("metric-increment", "\(service):\(name)", details: "by \(by)") {
                try celery.metrics.increment(service: service, name: name, by: by)
                try await celery.metrics.flush()
            }
            try await show(metric: name, of: service, celery)
            output.confirm("Added \(by) to the counter \(service):\(name).")
        }
    }

    struct Read: StateSubcommand {
        static let configuration = CommandConfiguration(
            commandName: "read",
            abstract: "Print a counter's total, and with --json each node's share.",
            aliases: ["get"]
        )

        @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
        @OptionGroup var output: JSONOption
        @Argument(help: "The service that the counter belongs to.") var service: String
        @Argument(help: "The name of the counter.") var name: String

        func run(_ celery: Celery) async throws { try await show(metric: name, of: service, celery) }
    }

    struct Delete: StateSubcommand {
        static let configuration = CommandConfiguration(
            commandName: "delete",
            abstract: "Delete a counter.",
            discussion: "A running worker that has added to it restores its own share with its next increment."
        )

        @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
        @OptionGroup var output: JSONOption
        @Argument(help: "The service that the counter belongs to.") var service: String
        @Argument(help: "The name of the counter.") var name: String

        func run(_ celery: Celery) async throws {
            try await delete("metric", id: "\(service):\(name)", action: "metric-delete", celery: celery) {
                try await celery.metrics.delete(service: service, name: name)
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
        @Argument(help: "The service that the counter belongs to. Default: all counters.") var service: String?
        @Argument(help: "The name of the counter.") var name: String?

        func validate() throws {
            if service != nil, name == nil { throw ValidationError("pass both a service and a name, or neither") }
        }

        func run(_ celery: Celery) async throws {
            guard let service, let name else { return await follow(try await celery.metrics.watch()) }
            await follow(try await celery.metrics.watch(service: service, name: name))
        }
    }
}

extension StateSubcommand {
    /// Reads a counter, and prints its total.
    fileprivate func show(metric name: String, of service: String, _ celery: Celery) async throws {
        let reading = try await celery.metrics.read(service: service, name: name)
        show(StateValues.metric(total: reading.total, nodes: reading.nodes), or: "\(reading.total)")
    }
}
