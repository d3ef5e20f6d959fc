import ArgumentParser
import CeleryMonitor
import CeleryWorker
import ChardDeadLetters
import ChardIO

/// The options that select dead letters.
struct DeadOptions: ParsableArguments {
    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    @Option(
        name: [.customShort("Q"), .long],
        help: "Comma-separated queue names. Default: all queues in the settings."
    )
    var queues: String?

    @Option(help: "Filter by task name or pattern, such as shop.emails.*.")
    var task: String?

    @Option(help: "Filter by reason, such as worker-lost, unknown-task, max-deliveries or rejected.")
    var reason: String?

    @Option(help: "Filter by exception type, such as KeyError.")
    var exception: String?

    @Option(help: "Only messages dead-lettered within this time, e.g. 30m, 2h or 7d.")
    var newerThan: Seconds?

    @Option(help: "Only messages dead-lettered longer ago than this.")
    var olderThan: Seconds?

    @OptionGroup var output: JSONOption

    /// Builds the filter that the options describe.
    ///
    /// - Parameter ids: Task IDs or their prefixes.
    func filter(ids: [String] = []) throws -> DeadFilter {
        if let shortID = ids.first(where: { $0.utf8.count < DeadFilter.minIDPrefixLength }) {
            throw ValidationError(
                "\"\(shortID)\" is too short for an id prefix; use at least \(DeadFilter.minIDPrefixLength) characters"
            )
        }

        var filter = DeadFilter()
        filter.ids = ids
        filter.task = task.map { GlobPattern($0) }
        filter.reason = reason
        filter.exception = exception
        let now = WallClock.seconds
        filter.since = newerThan.map { now - $0.duration / .seconds(1) }
        filter.until = olderThan.map { now - $0.duration / .seconds(1) }
        return filter
    }

    /// Returns the dead-letter queues that have messages. A queue that `--queues` names must exist.
    func deadQueues() async throws -> [DeadLetterQueue] {
        var overrides = settings.overrides
        overrides.queues = queues
        let configuration = try WorkerConfiguration.load(overrides: overrides).quiet
        let broker = try await configuration.connectToBroker(name: "chard dead")

        var deadQueues: [DeadLetterQueue] = []
        for queue in configuration.allConsumedQueues {
            // The user may name either a queue or its dead-letter queue.
            let name = queue.name.hasSuffix(".dead") ? queue.name : queue.deadLetterQueue
            let status = try await broker.status(of: name)
            if status == nil, queues != nil {
                broker.stop()
                throw CeleryError.notRunning(
                    "the broker has no dead-letter queue \"\(name)\" for queue \"\(queue.name)\""
                )
            }
            if let status, status.messages > 0, !deadQueues.contains(where: { $0.name == name }) {
                deadQueues.append(DeadLetterQueue(name, configuration, redaction: configuration.redaction))
            }
        }
        broker.stop()
        return deadQueues
    }

    /// Reads up to `count` dead letters from each queue, and groups them by cause.
    func causes(_ filter: DeadFilter, of queues: [DeadLetterQueue], count: Int) async throws -> [DeadCause] {
        var causes: [DeadCause] = []
        for queue in queues {
            let (letters, unread) = try await queue.letters(filter, count: count)
            causes += DeadGroup.groups(letters).map { DeadCause(queue: queue.name, group: $0) }
            if unread > 0 { output.note("\(unread) more in \(queue.name) were not read; raise --limit to read them") }
        }
        return causes
    }
}
