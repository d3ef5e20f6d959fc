import ArgumentParser
import CeleryMonitor
import CeleryWorker
import ChardIO
import ChardMonitorModel
import ChardServices

/// `chard pause`: stops all workers from starting the tasks of a queue, name or customer.
struct PauseCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pause",
        abstract: "Pause a queue, a task or one customer's tasks.",
        discussion: """
            All Chard workers apply the pause within a second, including workers that start later. Running tasks \
            continue. Paused tasks wait in the broker, in order, and do not block other tasks. The command prints an \
            ID to pass to `chard resume`.

            EXAMPLES:
              chard -A shop pause -Q emails --reason 'mail server upgrade'
              chard -A shop pause --task shop.charge_card --for 30m
              chard -A shop pause --where customer_id=42
            """
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    @Option(name: [.customShort("Q"), .long], help: "Pause only this queue.")
    var queue: String?

    @Option(help: "Pause only tasks with this name or pattern, such as shop.emails.*.")
    var task: String?

    @Option(name: .customLong("where"), help: "Pause only tasks with this argument, e.g. customer_id=42. Repeatable.")
    var arguments: [String] = []

    @Option(name: .customLong("for"), help: "How long to pause, e.g. 30m, 2h or 7d. Default: until resumed.")
    var time: Seconds?

    @Option(help: "A reason to show with the pause.")
    var reason = ""

    func validate() throws {
        guard queue != nil || task != nil || !arguments.isEmpty else {
            throw ValidationError("specify what to pause with --queue, --task or --where")
        }
        if arguments.contains(where: { $0.hasBytePrefix("=") || !$0.contains(ascii: "=") }) {
            throw ValidationError("--where must have the form customer_id=42")
        }
    }

    func run() async throws {
        let celery = Celery(configuration: try settings.load().quiet)
        defer { celery.close() }

        let until = time.map { Timestamp.fromNow($0.duration) }
        let pause = Pause(
            queue: queue,
            task: task,
            arguments: argumentValues,
            reason: reason,
            until: until,
            who: Celery.user
        )

        await celery.checkStore()
        let flow = try FlowControl(celery)
        let redactedPause = pause.redacted(celery.configuration.redaction)
        let details = until.map { "until \($0.iso); \(redactedPause.reason)" } ?? redactedPause.reason
        if pause.isOfWholeQueue {
            try await celery.audited("queue-pause", queue ?? "", details: details) {
                let (_, silentWorkers) = try await QueuePauser(celery).pause(pause)
                print(pause.id)
                noteMissingReplies(of: silentWorkers)
            }
        } else {
            try await celery.audited("tasks-pause", redactedPause.subject, details: details) {
                try await flow.pause(pause)
                print(pause.id)
            }
        }

        let durationText = time.map { " for \($0.duration.settingText)" } ?? ""
        Confirmation.show(
            "Paused \(redactedPause.confirmationSubject)\(durationText). To resume, run `chard resume \(pause.id)`."
        )
        if let queue { await NameHints(celery: celery).check(queue: queue) }
        if let task { await NameHints(celery: celery).check(task: task) }
    }

    /// The values of `--where` by their arguments' names. The last value for a name wins.
    private var argumentValues: [String: String] {
        var values: [String: String] = [:]
        for argument in arguments {
            let parts = argument.split(ascii: "=", maxSplits: 1, omittingEmptySubsequences: false)
            values[String(parts[0])] = String(parts[1])
        }
        return values
    }
}

/// `chard resume`: ends a pause.
struct ResumeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "resume",
        abstract: "End a pause, or list the pauses.",
        discussion: """
            EXAMPLES:
              # List the pauses with their IDs
              chard -A shop resume
              chard -A shop resume emails
            """
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    @Argument(help: "The ID that `chard pause` printed, or the name of a queue.")
    var paused: String?

    @OptionGroup var output: JSONOption

    func run() async throws {
        let celery = Celery(configuration: try settings.load().quiet)
        defer { celery.close() }
        let flow = try FlowControl(celery)
        let pauses = try await celery.redactedFlow().pauses()
        guard let paused else { return FlowTables.show(pauses, with: output) }

        let pause = pauses.first { $0.id == paused } ?? pauses.first { $0.isOf(queue: paused) }
        if let pause, !pause.isOfWholeQueue {
            try await celery.audited("tasks-resume", pause.subject) { _ = try await flow.resume(pause.id) }
            return output.confirm("Resumed \(pause.confirmationSubject).")
        }

        let queue = pause?.queue ?? paused
        try await celery.audited("queue-resume", queue) {
            guard let (_, silentWorkers) = try await QueuePauser(celery).resume(queue) else {
                throw CeleryError.notRunning("\"\(paused)\" is not paused; `chard resume` lists the pauses")
            }
            noteMissingReplies(of: silentWorkers)
        }
        output.confirm("Resumed queue \(queue).")
    }
}

/// Names the workers that did not confirm a command, if there are any.
private func noteMissingReplies(of workers: [String]) {
    guard !workers.isEmpty else { return }
    StandardError.write("note: \(workers.joined(separator: ", ")) did not reply")
}

extension Pause {
    /// What is paused, as it reads after "Paused" or "Resumed".
    fileprivate var confirmationSubject: String {
        let selectsOnlyByArguments = task == nil && !arguments.isEmpty
        return selectsOnlyByArguments ? "tasks " + subject : subject
    }
}
