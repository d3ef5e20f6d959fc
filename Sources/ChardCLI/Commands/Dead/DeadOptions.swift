import ArgumentParser
import CeleryMonitor
import CeleryWorker
import ChardIO

/// Which dead letters a command means.
struct DeadOptions: ParsableArguments {
    @OptionGroup var settings: SettingsOptions

    @Option(
        name: [.customShort("Q"), .long],
        help: "Of these queues, separated by commas. Default: of all in the settings."
    )
    var queues: String?

    @Option(help: "Of this task; with a * of all that match, as mail.*.")
    var task: String?

    @Option(help: "With this reason, such as unknown-task, max-deliveries or rejected.")
    var reason: String?

    @Option(help: "With this kind of exception, such as KeyError.")
    var exception: String?

    @Option(help: "Dead for no longer than this: 30m, 2h, 7d.")
    var newerThan: Seconds?

    @Option(help: "Dead for longer than this.")
    var olderThan: Seconds?

    @OptionGroup var output: JSONOption

    /// - Parameter ids: Of tasks, or their beginnings.
    func filter(ids: [String] = []) throws -> DeadFilter {
        if let short = ids.first(where: { $0.utf8.count < DeadFilter.shortestID }) {
            throw ValidationError(
                "\"\(short)\" is too short for the beginning of an id: give \(DeadFilter.shortestID) characters or more"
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

    /// Those that are there and hold anything. Whoever names a queue means one that is there.
    func deadQueues() async throws -> [DeadLetterQueue] {
        var overrides = settings.overrides
        overrides.queues = queues
        let configuration = try WorkerConfiguration.load(overrides: overrides).quiet
        let (admin, _) = try await AMQPBrokerAdmin.connect(configuration.broker, name: "chard dead")
        var found: [DeadLetterQueue] = []
        for queue in configuration.allConsumedQueues {
            // Both its own name and that of the queue it belongs to are understood.
            let name = queue.name.hasSuffix(".dead") ? queue.name : queue.deadLetterQueue
            let status = try await admin.status(ofQueue: name)
            if status == nil, queues != nil {
                await admin.close()
                throw CeleryError.notRunning(
                    "the broker has no queue \"\(name)\" with dead letters of \"\(queue.name)\""
                )
            }
            if let status, status.messages > 0, !found.contains(where: { $0.name == name }) {
                found.append(DeadLetterQueue(name, configuration))
            }
        }
        await admin.close()
        return found
    }

    /// The dead letters by their cause, a row each.
    func causes(_ filter: DeadFilter, of queues: [DeadLetterQueue], count: Int) async throws -> [DeadCause] {
        var causes: [DeadCause] = []
        for queue in queues {
            let (letters, unread) = try await queue.letters(filter, count: count)
            causes += DeadGroup.groups(letters).map { DeadCause(queue: queue.name, group: $0) }
            if unread > 0 { output.note("\(unread) more in \(queue.name) were not looked at; --limit looks at more") }
        }
        return causes
    }
}
