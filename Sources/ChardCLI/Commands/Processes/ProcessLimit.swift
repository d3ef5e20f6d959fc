import ArgumentParser
import CeleryWorker
import ProcessEngine

/// `chard process limit`: how many processes of a project run at once, and begin on a day.
struct ProcessLimit: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "limit",
        abstract: "Let only so many processes of a project run at once, or begin on a day; the others wait in turn.",
        discussion: """
            Without numbers it shows the limits and what is used of them. A day begins at midnight UTC, and so do then those that wait \
            for it.
            """
    )

    @OptionGroup var settings: SettingsOptions
    @OptionGroup var output: JSONOption

    @Argument(help: "The project. Default: all.")
    var project: String?

    @Argument(help: "How many at once, or none for as many as are started.")
    var running: String?

    @Option(help: "How many may begin on a day, or none.")
    var aDay: String?

    func run() async throws {
        guard let project, running != nil || aDay != nil else {
            guard aDay == nil else { throw ValidationError("name the project that --a-day is for") }
            return try await show()
        }
        let (running, aDay) = (
            try Self.change(running, "how many processes of \(project) may run at once"),
            try Self.change(aDay, "how many processes of \(project) may begin on a day")
        )
        let words = [self.running, self.aDay.map { "\($0) a day" }].compactMap(\.self).joined(separator: ", ")
        try await options.withEngine { engine, celery in
            try await celery.audited("process-limit", project, details: words) {
                try await engine.limit(project, running: running, aDay: aDay)
            }
        }
    }

    private static func change(_ text: String?, _ what: String) throws -> LimitChange {
        guard let text else { return .keep }
        if text == "none" { return .none }
        guard let number = Int(text), (0...1_000_000_000).contains(number) else {
            throw ValidationError("say \(what): a number, or none; not \"\(text)\"")
        }
        return .to(number)
    }

    private func show() async throws {
        try await options.withEngine { engine, _ in
            var table = TextTable("project", "running", "at_once", "today", "a_day", "waiting")
            for one in try await engine.limits(of: project) {
                func text(_ limit: Int?) -> String { limit.map(String.init) ?? "-" }
                table.add(
                    one.project,
                    "\(one.runningNow)",
                    text(one.running),
                    "\(one.begunToday)",
                    text(one.aDay),
                    "\(one.waiting)"
                )
            }
            let nothing = project.map { "The project \($0) has no limit." } ?? "No project has a limit."
            options.output.show(table, orElse: nothing)
        }
    }
}
