import ArgumentParser
import CeleryMonitor
import CeleryWorker
import ChardMonitorModel
import ChardServices
import Foundation

/// What `chard status`, `inspect` and `control` have in common.
struct RemoteOptions: ParsableArguments {
    @Option(name: [.customShort("t"), .long], help: "Seconds to wait for replies.")
    var timeout: Seconds = Seconds(1)

    @Option(name: [.customShort("d"), .long], help: "The workers to address, separated by commas. Default: all.")
    var destination: [String] = []

    @Flag(name: [.customShort("j"), .long], help: "Print the replies as JSON.")
    var json = false

    /// Nil when none is named.
    private var nodes: [String]? {
        let names = destination.flatMap { $0.split(separator: ",") }.map {
            $0.trimmingCharacters(in: .whitespaces)
        }.filter { !$0.isEmpty }
        return names.isEmpty ? nil : names
    }

    /// Sends the request, prints each answer as it comes (not as JSON), and returns all of them.
    ///
    /// - Throws: exit status 69 when nobody answers or the broker can't be reached, as Celery's.
    ///
    /// - Parameter changes: Whether it changes something, which the audit log is to know.
    func ask(
        _ command: String,
        _ arguments: CeleryMap,
        _ settings: SettingsOptions,
        showsReply: Bool,
        changes: Bool = false
    ) async throws -> [ControlClient.Reply] {
        let celery = Celery(configuration: try settings.load().quiet)
        defer { celery.close() }
        let options = ControlClient.Options(to: nodes, timeout: timeout.duration)
        let isJSON = json
        let redaction = celery.configuration.redaction
        var replies: [ControlClient.Reply]
        do {
            if command == "stack" {
                replies = try await StackInspection.ask(celery.control, arguments, options)
                for reply in replies where !isJSON {
                    print(ReplyText.chat(reply.node, StackInspection.text(of: reply.value), showsReply: true))
                }
            } else {
                replies = try await celery.control.broadcast(command, arguments: arguments, options) { reply in
                    let shown = redaction.reply(reply.value, to: command)
                    if !isJSON { print(ReplyText.chat(reply.node, shown, showsReply: showsReply)) }
                }
                for index in replies.indices { replies[index].value = redaction.reply(replies[index].value, to: command) }
            }
        } catch {
            throw Self.unavailable("\(error)")
        }
        if changes {
            let outcome = replies.isEmpty ? "no replies" : "\(replies.map(\.node).joined(separator: ", ")) replied"
            let subject = nodes?.joined(separator: ", ") ?? "all workers"
            let deed = AuditRecord(
                who: Celery.user,
                action: "control-\(command)",
                subject: subject,
                details: arguments.map { "\($0.key)=\(ReplyText.plain($0.value))" }.joined(separator: " "),
                outcome: outcome,
                isError: replies.isEmpty
            )
            await celery.told(deed)
        }
        guard !replies.isEmpty else { throw Self.unavailable("No nodes replied within time constraint") }
        return replies
    }

    private static func unavailable(_ text: String) -> ExitCode {
        StandardError.write("Error: \(text)")
        return ExitCode(69)
    }

    static func online(_ count: Int) -> String { "\n\(count) node\(count == 1 ? "" : "s") online." }
}

extension [ControlClient.Reply] {
    /// Answers by node; of two nodes with one name the later one counts.
    var byNode: CeleryValue { .map(CeleryMap(map { ($0.node, $0.value) }, uniquingKeysWith: { $1 })) }

    /// How many nodes have answered.
    var nodeCount: Int { Set(map(\.node)).count }
}

extension RemoteCommand {
    /// The command of that name.
    ///
    /// - Throws: a usage error that names all there are.
    static func named(_ name: String, _ kind: Kind) throws -> RemoteCommand {
        if let command = all(kind).first(where: { $0.name == name }) { return command }
        let names = all(kind).map(\.name).joined(separator: ", ")
        throw ValidationError("Command \(name) not recognized. Available \(kind.rawValue) commands: \(names)")
    }

    /// As `bind`, with a usage error of the command line's own kind.
    func boundArguments(_ words: [String]) throws -> CeleryMap {
        do {
            return try bind(words)
        } catch {
            throw ValidationError("\(error)")
        }
    }
}
