import ArgumentParser
import CeleryWorker
import ChardMonitorModel

/// `chard flow drop`: deletes the tasks that a pause holds.
struct FlowDrop: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "drop",
        abstract: "Delete the tasks that a pause holds. This cannot be undone.",
        discussion: "The pause remains active. Matching tasks that no worker has received yet stay in their queue."
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    @Argument(help: "The ID of the pause.")
    var pause: String

    @Flag(name: [.customShort("f"), .long], help: "Confirm the deletion.")
    var force = false

    func run() async throws {
        let celery = Celery(configuration: try settings.load().quiet)
        defer { celery.close() }
        let flow = try FlowControl(celery)

        guard let activePause = try await celery.redactedFlow().pauses().first(where: { $0.id == pause }) else {
            throw CeleryError.notRunning("there is no pause \"\(pause)\"; `chard flow` lists the pauses")
        }
        if let queue = activePause.queue, activePause.isOfWholeQueue {
            throw CeleryError.notRunning("the tasks of a paused queue stay in it; use `chard purge -Q \(queue)`")
        }
        guard force else { throw ValidationError("this deletes the paused \(activePause.subject); add -f to confirm") }

        func outcome(_ count: Int) -> String { "\(count) dropped" }
        let count = try await celery.audited("flow-drop", activePause.subject, outcome: outcome) {
            try await flow.purgeParked(byPause: pause)
        }
        print("Dropped \(count) task\(count == 1 ? "" : "s").")
    }
}
