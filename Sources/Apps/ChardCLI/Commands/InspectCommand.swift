import ArgumentParser
import CeleryWorker

/// `chard inspect`: asks workers how they are.
struct InspectCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "inspect",
        abstract: "Send an inspect command to Chard and Celery workers.",
        discussion: """
            Commands:

            \(RemoteCommand.listing(.inspect))

            Exits with 69 if no worker replies in time.
            """
    )

    @OptionGroup var settings: SettingsOptions
    @OptionGroup var remote: RemoteOptions
    @OptionGroup var call: RemoteCall

    func validate() throws { try call.validate(.inspect) }

    func run() async throws {
        guard let replies = try await call.replies(.inspect, title: "Inspect", remote, settings) else { return }
        print(remote.json ? ReplyText.plain(replies.byNode) : RemoteOptions.online(replies.nodeCount))
    }
}
