import ArgumentParser
import CeleryWorker
import ProcessEngine

/// `chard process limit`: shows or changes the quotas of projects.
struct ProcessLimit: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "limit",
        abstract: "Set a project's quotas for running processes and for starts per day.",
        discussion: """
            Processes over a quota are queued and start in order. The day begins at midnight UTC. Without numbers, \
            this command shows the quotas and their usage.
            """
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
    @OptionGroup var output: JSONOption

    @Argument(help: "The project. Default: all.")
    var project: String?

    @Argument(help: "The maximum number of running processes, or none for no limit.")
    var running: String?

    @Option(help: "The maximum number of starts per day, or none for no limit.")
    var aDay: String?

    func run() async throws {
        guard let project, running != nil || aDay != nil else {
            guard aDay == nil else { throw ValidationError("--a-day requires the name of a project") }
            return try await show()
        }

        let runningChange = try Self.change(from: running, describedAs: "the limit of running processes")
        let dailyChange = try Self.change(from: aDay, describedAs: "--a-day")
        let details = [running, aDay.map { "\($0) a day" }].compactMap(\.self).joined(separator: ", ")

        try await options.withEngine { engine, celery in
            try await celery.audited("process-limit", project, details: details) {
                try await engine.limit(project, running: runningChange, aDay: dailyChange)
            }
        }
        output.confirm("Changed the quotas of the project \(project).")
    }

    /// Parses one quota. An omitted argument keeps the quota as it is.
    private static func change(from text: String?, describedAs name: String) throws -> LimitChange {
        guard let text else { return .keep }
        if text == "none" { return .none }
        guard let number = Int(text), (0...1_000_000_000).contains(number) else {
            throw ValidationError("\(name) must be a number or none, not \"\(text)\"")
        }
        return .to(number)
    }

    private func show() async throws {
        func text(_ limit: Int?) -> String { limit.map(String.init) ?? "-" }

        try await options.withEngine { engine, _ in
            var table = TextTable("project", "running", "at_once", "today", "a_day", "waiting")
            for quota in try await engine.limits(of: project) {
                table.add(
                    quota.project,
                    "\(quota.runningNow)",
                    text(quota.running),
                    "\(quota.begunToday)",
                    text(quota.aDay),
                    "\(quota.waiting)"
                )
            }
            let emptyMessage = project.map { "The project \($0) has no limit." } ?? "No project has a limit."
            options.output.show(table, orElse: emptyMessage)
        }
    }
}
