import ArgumentParser
import CeleryWorker
import Foundation

/// `chard purge`: drops the messages that wait in queues, as `celery purge` does.
struct PurgeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "purge",
        abstract: "Delete all queued messages. This cannot be undone.",
        discussion: """
            Parked tasks, which wait for a limit, a throttle, their fair share or a pause, are also deleted. Delayed \
            tasks (countdown, eta, retries) are kept unless you pass --delayed. If a queue passed to -Q does not \
            exist, the command fails and deletes nothing.

            EXAMPLES:
              chard -A shop purge -Q emails
              # All queues except one, without the question
              chard -A shop purge -X orders -f
            """
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    @Option(
        name: [.customShort("Q"), .long],
        help: "Comma-separated queue names. Default: all queues in the settings."
    )
    var queues: String?

    @Option(name: [.customShort("X"), .long], help: "Names of queues to exclude.")
    var excludeQueues: String?

    @Flag(name: .long, help: "Purge the dead-letter queues of these queues instead.")
    var dead = false

    @Flag(name: .long, help: "Also delete the delayed tasks of these queues.")
    var delayed = false

    @Flag(name: [.customShort("f"), .long], help: "Do not ask for confirmation.")
    var force = false

    @OptionGroup var output: JSONOption

    func validate() throws {
        if dead, delayed { throw ValidationError("dead-letter queues have no delayed tasks; pass --dead or --delayed, not both") }
    }

    func run() async throws {
        var overrides = settings.overrides
        overrides.queues = queues
        overrides.excludeQueues = excludeQueues
        let configuration = try WorkerConfiguration.load(overrides: overrides)
        let names = configuration.allConsumedQueues.map { dead ? $0.deadLetterQueue : $0.name }
        if !force { try Self.confirm(names, delayed: delayed, configuration) }
        let broker = try await configuration.connectToBroker(name: "chard purge")
        if queues != nil { try await Self.check(names, configuration, broker) }
        var purged: [(queue: String, count: Int?)] = []
        let celery = Celery(configuration: configuration.quiet)
        defer { celery.close() }
        for (name, queue) in zip(names, configuration.allConsumedQueues) {
            let count: Int? = try await celery.audited("queue-purge", name, outcome: { $0.map { "\($0) dropped" } ?? "no such queue" }) {
                // First, because some may fall due meanwhile.
                let early = delayed ? try await Self.purgeDelayed(of: queue, broker) : 0
                guard let count = try await broker.purge(name) ?? (Self.mayHaveNoKey(name, configuration) ? 0 : nil) else {
                    return nil
                }
                return dead ? count : early + count + (try await celery.purgeParked(of: name, includingDelayed: delayed))
            }
            purged.append((name, count))
        }
        let waiting = try await broker.perform { (queues) throws(BrokerError) in try queues.delayedCount() }
        broker.stop()
        show(purged)
        let scope = configuration.broker.isRedis ? "database" : "vhost"
        guard waiting > 0, !delayed else { return }
        output.note("\(waiting) delayed task\(waiting == 1 ? "" : "s") in this \(scope) will be kept; --delayed deletes those of these queues")
    }

    private static func purgeDelayed(of queue: QueueSettings, _ broker: any BrokerClient) async throws -> Int {
        try await broker.perform(timeout: .seconds(3600)) { (queues) throws(BrokerError) in try queues.purgeDelayed(of: queue) }
    }

    /// On Redis, an empty queue that only Celery uses may have no key.
    private static func mayHaveNoKey(_ name: String, _ configuration: WorkerConfiguration) -> Bool {
        !configuration.makeBroker().capabilities.contains(.declaredQueues) && configuration.catalogue[name] != nil
    }

    private func show(_ purged: [(queue: String, count: Int?)]) {
        if output.json {
            let rows = purged.map { CeleryValue.map(["queue": .string($0.queue), "dropped": $0.count.map { .int($0) } ?? .null]) }
            return CeleryValue.array(rows).printAsJSON()
        }
        var table = TextTable("queue", "messages dropped")
        for (queue, count) in purged { table.add(queue, count.map { "\($0)" } ?? "no such queue") }
        table.show()
        let total = purged.reduce(0) { $0 + ($1.count ?? 0) }
        print(
            "Purged \(total) message\(total == 1 ? "" : "s") from \(purged.count) queue\(purged.count == 1 ? "" : "s")."
        )
    }

    /// Whoever names a queue means one that is there.
    private static func check(
        _ names: [String],
        _ configuration: WorkerConfiguration,
        _ broker: any BrokerClient
    ) async throws {
        for name in names where try await broker.status(of: name) == nil && !mayHaveNoKey(name, configuration) {
            let near = Suggestion.nearest(to: name, among: configuration.catalogue.allQueues.map(\.name).filter { $0 != name })
            let hint = near.map { "; did you mean \"\($0)\"?" } ?? ""
            throw CeleryError.notRunning("the broker has no queue \"\(name)\", so nothing was dropped\(hint)")
        }
    }

    private static func confirm(_ names: [String], delayed: Bool, _ configuration: WorkerConfiguration) throws {
        let broker = configuration.broker.urls.map(\.description).joined(separator: ";")
        guard isatty(STDIN_FILENO) != 0 else {
            throw ValidationError("cannot ask for confirmation without a terminal; use -f to confirm")
        }
        print("This drops all queued \(delayed ? "and delayed " : "")messages in \(names.joined(separator: ", ")) at \(broker). It cannot be undone.")
        print("Drop them? [yes/no] ", terminator: "")
        fflush(nil)
        guard readLine(strippingNewline: true)?.lowercased() == "yes" else {
            print("Nothing was dropped.")
            throw ExitCode.failure
        }
    }
}
