import ArgumentParser
import CeleryMonitor
import CeleryWorker

/// `chard dead show`: all that is known of dead letters.
struct DeadShow: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Show a dead letter: its arguments, why it died, and where."
    )

    @OptionGroup var options: DeadOptions

    @Argument(help: "The id of its task, or the beginning of it.")
    var id: String

    func run() async throws {
        let filter = try options.filter(ids: [id])
        var found: [DeadMessage] = []
        for queue in try await options.deadQueues() { found += try await queue.letters(filter, count: .max).letters }
        guard !found.isEmpty else { throw CeleryError.notRunning("there is no dead letter of a task \(id)") }
        if options.output.json { return CeleryValue.array(found.map(\.value)).printAsJSON() }
        for letter in found {
            guard case .map(let facts) = letter.value else { continue }
            for (name, value) in facts where value != .null {
                print("\(name): \(value.stringValue ?? ReplyText.plain(value))")
            }
            if found.count > 1 { print() }
        }
    }
}
