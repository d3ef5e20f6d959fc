import ArgumentParser
import CeleryWorker
import ChardDeadLetters

/// `chard dead list`: dead letters grouped by cause, or one per line.
struct DeadList: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List dead letters, grouped by task, reason and error."
    )

    @OptionGroup var options: DeadOptions

    @Flag(help: "Print one line per message.")
    var each = false

    @Option(help: "Maximum number of messages to read from each queue.")
    var limit = 10_000

    func validate() throws {
        guard limit > 0 else { throw ValidationError("--limit must be 1 or more") }
    }

    func run() async throws {
        let filter = try options.filter()
        let queues = try await options.deadQueues()
        if each { return try await showEach(filter, of: queues) }

        let causes = try await options.causes(filter, of: queues, count: limit)
        if options.output.json {
            CeleryValue.array(causes.map(\.value)).printAsJSON()
        } else if causes.isEmpty {
            print("No dead letters.")
        } else {
            DeadCause.table(causes).show()
        }
    }

    private func showEach(_ filter: DeadFilter, of queues: [DeadLetterQueue]) async throws {
        var messages: [DeadMessage] = []
        for queue in queues {
            messages += try await queue.letters(filter, count: limit).letters
        }
        if options.output.json { return CeleryValue.array(messages.map(\.value)).printAsJSON() }
        if messages.isEmpty { return print("No dead letters.") }

        var table = TextTable("id", "task", "queue", "died", "reason", "error")
        for letter in messages {
            table.add(
                letter.taskID ?? "-",
                letter.task ?? "-",
                letter.queue,
                DeadCause.timeText(letter.time) ?? "-",
                letter.reason,
                String(letter.firstLine.prefix(DeadCause.maxErrorLength))
            )
        }
        table.show()
    }
}
