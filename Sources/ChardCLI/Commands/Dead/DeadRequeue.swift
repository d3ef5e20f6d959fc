import ArgumentParser
import CeleryMonitor
import CeleryWorker

/// `chard dead requeue`: sends dead letters back to where they come from.
struct DeadRequeue: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "requeue",
        abstract: "Send dead letters back to the queues that they come from.",
        discussion: """
            A message leaves its dead-letter queue when the broker has confirmed it in the other, so none is lost. One \
            whose queue no longer exists stays, and the exit status is 1.
            """
    )

    @OptionGroup var deed: DeadDeed

    @Option(help: "No faster than this: 50/s, 100/m, 1000/h.")
    var rate: String?

    func validate() throws {
        if let rate, RateLimit(rate) == nil {
            throw ValidationError("--rate must be like 50/s, 100/m or 1000/h, not \(rate)")
        }
    }

    func run() async throws {
        let perSecond = rate.flatMap { RateLimit($0) }?.perSecond
        try await deed.run("requeue", "requeued") { await $0.requeue($1, rate: perSecond, progress: $2) }
    }
}
