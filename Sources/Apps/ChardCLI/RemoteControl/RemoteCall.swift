import ArgumentParser
import CeleryWorker
import ChardPython

/// `chard inspect` or `chard control`.
protocol RemoteCallOwner: SendableMetatype {
    static var kind: RemoteCommand.Kind { get }
}

/// What `chard inspect` and `chard control` take: a command and its arguments.
struct RemoteCall<Owner: RemoteCallOwner>: ParsableArguments {
    @Flag(name: .long, help: "List the commands.")
    var list = false

    @Argument(help: "One of the commands.", completion: .list(RemoteCommand.all(Owner.kind).map(\.name)))
    var method: String?

    @Argument(help: "The command's arguments.")
    var arguments: [String] = []

    private var kind: RemoteCommand.Kind { Owner.kind }

    func validate() throws {
        guard !list else { return }
        guard let method else { throw ValidationError("Missing expected argument '<method>'") }
        _ = try RemoteCommand.named(method, kind).boundArguments(arguments)
    }

    /// Sends the command; lists what there is when that is asked for, and then answers nil.
    func replies(
        title: String,
        _ remote: RemoteOptions,
        _ settings: SettingsOptions
    ) async throws -> [ControlClient.Reply]? {
        guard !list, let method else {
            print("\(title) Commands:\n\(RemoteCommand.listing(kind))")
            for line in PythonApp.current?.manifest.commandListing ?? [] { print("  \(line)") }
            return nil
        }
        let command = try RemoteCommand.named(method, kind)
        let bound = try command.boundArguments(arguments)
        return try await remote.ask(method, bound, settings, showsReply: true, changes: kind == .control)
    }
}
