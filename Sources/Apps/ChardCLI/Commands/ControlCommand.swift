import ArgumentParser
import CeleryWorker

/// `chard control`: has workers do something.
struct ControlCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "control",
        abstract: "Send a control command to Chard and Celery workers.",
        discussion: """
            Commands:

            \(RemoteCommand.listing(.control))

            Exits with 69 if no worker replies in time.
            """
    )

    @OptionGroup var settings: SettingsOptions
    @OptionGroup var remote: RemoteOptions
    @OptionGroup var call: RemoteCall

    func validate() throws { try call.validate(.control) }

    func run() async throws {
        guard let replies = try await call.replies(.control, title: "Control", remote, settings) else { return }
        if remote.json { print(ReplyText.plain(.array(replies.map { .map([$0.node: $0.value]) }))) }
    }
}
