import ArgumentParser
import CeleryMonitor
import CeleryWorker

/// `chard pause`: lets a queue, a kind of task or a customer's tasks begin nowhere.
struct PauseCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pause",
        abstract: "Let a queue, a kind of task, or tasks with an argument's value wait until they are resumed.",
        discussion: """
            All of Chard's workers obey within a second, those too that begin later. What runs goes on; what is paused waits in the \
            broker, in its order, and holds up nothing else. Prints the id for `chard resume`.
            """
    )

    @OptionGroup var settings: SettingsOptions

    @Option(name: [.customShort("Q"), .long], help: "Only of this queue.")
    var queue: String?

    @Option(help: "Only tasks of this name, or of all that match: mail.*.")
    var task: String?

    @Option(name: .customLong("where"), help: "Only tasks with this argument: customer_id=42. May be repeated.")
    var arguments: [String] = []

    @Option(name: .customLong("for"), help: "For this long: 30m, 2h, 7d. Default: until somebody resumes it.")
    var time: Seconds?

    @Option(help: "Why, for whoever finds it paused.")
    var reason = ""

    func validate() throws {
        guard queue != nil || task != nil || !arguments.isEmpty else {
            throw ValidationError("say what is to pause: --queue, --task or --where")
        }
        if let odd = arguments.first(where: { !$0.dropFirst().contains("=") }) {
            throw ValidationError("--where must be like customer_id=42, not \"\(odd)\"")
        }
    }

    func run() async throws {
        let celery = Celery(configuration: try settings.load().quiet)
        defer { celery.close() }
        let values = arguments.map {
            $0.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        }
        let until = time.map { Timestamp.fromNow($0.duration) }
        let pause = Pause(
            queue: queue,
            task: task,
            arguments: Dictionary(values.map { ($0[0], $0[1]) }) { $1 },
            reason: reason,
            until: until,
            who: Celery.user
        )
        let (flow, details) = (try FlowControl(celery), until.map { "until \($0.iso); \(reason)" } ?? reason)
        if pause.isOfWholeQueue {
            try await celery.audited("queue-pause", queue ?? "", details: details) {
                let (_, silent) = try await QueuePauser(celery).pause(pause)
                print(pause.id)
                if !silent.isEmpty { StandardError.write("note: \(silent.joined(separator: ", ")) did not answer") }
            }
        } else {
            try await celery.audited("tasks-pause", pause.subject, details: details) {
                try await flow.pause(pause)
                print(pause.id)
            }
        }
        if let queue { await NameHints(celery: celery).check(queue: queue) }
        if let task { await NameHints(celery: celery).check(task: task) }
    }
}

/// `chard resume`: lets it go on.
struct ResumeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "resume",
        abstract: "Let what is paused go on; without an argument, show what that is."
    )

    @OptionGroup var settings: SettingsOptions

    @Argument(help: "The id that `chard pause` printed, or the name of a queue.")
    var paused: String?

    @OptionGroup var output: JSONOption

    func run() async throws {
        let celery = Celery(configuration: try settings.load().quiet)
        defer { celery.close() }
        let flow = try FlowControl(celery)
        let pauses = try await flow.pauses()
        guard let paused else { return FlowTables.show(pauses, output) }
        let pause = pauses.first { $0.id == paused } ?? pauses.first { $0.isOf(queue: paused) }
        if let pause, !pause.isOfWholeQueue {
            return try await celery.audited("tasks-resume", pause.subject) { _ = try await flow.resume(pause.id) }
        }
        let queue = pause?.queue ?? paused
        try await celery.audited("queue-resume", queue) {
            guard let (_, silent) = try await QueuePauser(celery).resume(queue) else {
                throw CeleryError.notRunning("\"\(paused)\" is not paused; `chard resume` shows what is")
            }
            if !silent.isEmpty { StandardError.write("note: \(silent.joined(separator: ", ")) did not answer") }
        }
    }
}
