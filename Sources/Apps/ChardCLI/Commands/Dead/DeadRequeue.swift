import ArgumentParser
import CeleryWorker
import ChardDeadLetters

/// `chard dead requeue`: sends dead letters back to their original queues.
struct DeadRequeue: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "requeue",
        abstract: "Send dead letters back to their original queues.",
        discussion: """
            A message is removed from the dead-letter queue only after the broker confirms it in the original queue, \
            so none are lost. If the original queue no longer exists, the message stays and the exit status is 1.
            """
    )

    @OptionGroup var action: DeadAction

    @Option(help: "Maximum rate, e.g. 50/s, 100/m or 1000/h.")
    var rate: String?

    func validate() throws {
        if let rate, RateLimit(rate) == nil {
            throw ValidationError("--rate must be a rate such as 50/s, 100/m or 1000/h, not \(rate)")
        }
    }

    func run() async throws {
        let perSecond = rate.flatMap { RateLimit($0) }?.perSecond
        try await action.run(verb: "requeue", participle: "requeued") { queue, filter, progress in
            await queue.requeue(filter, rate: perSecond, progress: progress)
        }
    }
}
