import ArgumentParser
import CeleryWorker
import ChardServices

/// The periodic task that a command applies to.
struct BeatEntryArgument: ParsableArguments {
    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    @Argument(help: "The name of the periodic task.")
    var name: String

    /// Runs a command's work on the periodic task. It fails if the request cannot take effect.
    ///
    /// - Parameters:
    ///   - request: What the command needs from the scheduler that owns the task.
    ///   - action: The name for the audit log, or nil if nothing changes.
    ///   - details: Further information for the audit log.
    ///   - confirmation: The message after a success. It is left out if Celery's beat may be sending the task.
    ///   - work: Does what the command is for.
    /// - Returns: The scheduler that owns the task.
    @discardableResult
    func perform(
        _ request: ScheduleOwnership.Request,
        auditedAs action: String? = nil,
        details: String = "",
        confirmation: String? = nil,
        _ work: (BeatControl) async throws -> Void
    ) async throws -> ScheduleOwner {
        let celery = Celery(configuration: try settings.load().quiet)
        defer { celery.close() }

        let ownership = try await celery.scheduleOwnership()
        try ownership.check(request, for: name)

        let control = try BeatControl(celery)
        let owner = ownership.owner(of: name)
        if let action {
            try await celery.audited("schedule-\(action)", name, details: details) { try await work(control) }
        } else {
            try await work(control)
        }

        if let confirmation, owner.takesChanges { Confirmation.show(confirmation) }
        if request == .change, let caveat = owner.caveat { StandardError.write("note: \(caveat)") }
        return owner
    }
}

/// `chard beat pause`: skips the runs of a periodic task.
struct BeatPauseCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pause",
        abstract: "Pause a periodic task on all beats. Its runs are skipped until you resume it."
    )

    @OptionGroup var entry: BeatEntryArgument

    @Option(name: .customLong("for"), help: "How long to pause, e.g. 30m, 2h or 7d. Default: until resumed.")
    var time: Seconds?

    @Option(help: "A reason to show with the pause.")
    var reason = ""

    func run() async throws {
        let until = time.map { Timestamp.fromNow($0.duration) }
        let durationText = time.map { "for \($0.duration.settingText)" } ?? "until you run `chard beat resume`"
        let confirmation = "Paused the periodic task \(entry.name) \(durationText)."
        try await entry.perform(.change, auditedAs: "pause", details: reason, confirmation: confirmation) {
            try await $0.pause(entry.name, BeatPause(until: until, reason: reason))
        }
    }
}

/// `chard beat resume`: ends the pause.
struct BeatResumeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "resume",
        abstract: "Resume a paused periodic task from its next scheduled time."
    )

    @OptionGroup var entry: BeatEntryArgument

    func run() async throws {
        try await entry.perform(.change, auditedAs: "resume") {
            guard try await $0.resume(entry.name) else {
                print("\(entry.name) was not paused")
                return
            }
            Confirmation.show("Resumed the periodic task \(entry.name).")
        }
    }
}

/// `chard beat trigger`: sends a periodic task now.
struct BeatTriggerCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "trigger",
        abstract: "Send a periodic task now and print its ID. Its schedule does not change.",
        discussion: """
            If the previous run has not finished, the entry's overlap setting applies: skip sends nothing and fails, \
            queue waits, and replace stops the previous run.
            """
    )

    @OptionGroup var entry: BeatEntryArgument

    @Flag(help: "Send the task even if the previous run has not finished.")
    var force = false

    func run() async throws {
        try await entry.perform(.send, auditedAs: "trigger", details: force ? "forced" : "") { control in
            let taskID = try await control.trigger(entry.name, force: force) { blocker in
                StandardError.write("waiting: \(blocker)")
            }
            print(taskID)
        }
        Confirmation.show("Sent the periodic task \(entry.name).")
    }
}
