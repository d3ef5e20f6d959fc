import ArgumentParser
import CeleryWorker
import ChardDeadLetters

/// `chard dead show`: the details of dead letters.
struct DeadShow: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Show a dead letter's arguments, and why and where it failed."
    )

    @OptionGroup var options: DeadOptions

    @Argument(help: "The task ID, or a prefix of it.")
    var id: String

    func run() async throws {
        let filter = try options.filter(ids: [id])
        var messages: [DeadMessage] = []
        for queue in try await options.deadQueues() {
            messages += try await queue.letters(filter, count: .max).letters
        }
        guard !messages.isEmpty else { throw CeleryError.notRunning("no dead letter found for task \(id)") }

        if options.output.json { return CeleryValue.array(messages.map(\.value)).printAsJSON() }
        for letter in messages {
            guard case .map(let fields) = letter.value else { continue }
            for (name, value) in fields where value != .null {
                print("\(name): \(value.stringValue ?? ReplyText.plain(value))")
            }
            if messages.count > 1 { print() }
        }
    }
}
