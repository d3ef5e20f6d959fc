import ArgumentParser
import CeleryWorker
import ChardServices

/// `chard call`: sends a task by its name.
struct CallCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "call",
        abstract: "Send a task, and print its ID or its result.",
        discussion: """
            The command returns once the broker has confirmed the message. With --wait, it prints the result as JSON, \
            and exits with 1 if the task failed and with 2 if it did not finish in time.

            EXAMPLES:
              chard -A shop call shop.charge_card --args '[42]' --wait
              chard -A shop call shop.send_email -k '{"order_id": 42}' --countdown 5m
            """
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    @Argument(help: "The name of the task, e.g. shop.charge_card.")
    var name: String

    func validate() throws {
        guard !name.allSatisfy(\.isWhitespace) else {
            throw ValidationError("the task name is empty; check for an unset shell variable")
        }
    }

    @Option(name: [.customShort("a"), .long], help: "Positional arguments, as a JSON array.")
    var args = "[]"

    @Option(name: [.customShort("k"), .long], help: "Keyword arguments, as a JSON object.")
    var kwargs = "{}"

    @Option(name: [.customShort("Q"), .long], help: "The queue to send to. Default: chosen by the routes.")
    var queue: String?

    @Option(name: .long, help: "The agent ID (ordering key). The task goes to that agent's partition.")
    var agent: String?

    @Option(name: .long, help: "The session ID. With partitions, the task goes to that session's partition.")
    var session: String?

    @Option(name: .long, help: "Delay before the task can run, in seconds or as 5m, 2h.")
    var countdown: Seconds?

    @Option(name: .long, help: "The earliest time to run the task, such as 2027-01-31T09:00+01:00. Default zone: UTC.")
    var eta: String?

    @Option(name: .long, help: "Seconds until the task expires.")
    var expires: Seconds?

    @Option(
        name: .long,
        help: """
            The priority, from 0 to 255. On RabbitMQ, higher runs first if the queue has max_priority. On Redis, 0 \
            runs first and 9 last. Default: the task's own.
            """
    )
    var priority: UInt8?

    @Option(name: .long, help: "The serializer: json, msgpack or yaml. Default: the task's own, or json.")
    var serializer: String?

    @Option(name: .long, help: "The task's ID. Default: a new UUID.")
    var taskID: String?

    @Flag(name: .long, help: "Do not store the result.")
    var ignoreResult = false

    @OptionGroup var waiting: ResultWait

    func run() async throws {
        var configuration = try settings.load()
        // Somebody waits and should know for what.
        configuration.worker.logLevel = .error
        let (args, kwargs, options) = (try positional(), try keywords(), try options())
        if let doubt = doubt(configuration) { StandardError.write("note: \(doubt)") }
        if waiting.wait != nil, ResultWait.readingApp == nil { try requireResults(configuration) }
        let celery = Celery(configuration: configuration)
        defer { celery.close() }
        celery.learnPythonTasks()
        celery.startTraces()
        let result = try await celery.send(name, args: args, kwargs: kwargs, options)
        await celery.flushTraces()
        guard waiting.wait != nil else {
            print(result.id)
            let delay = countdown.map { ", to run in \($0.duration.settingText)" }
            let time = options.eta.map { ", to run at \($0.iso)" }
            return Confirmation.show("Sent the task \(name)\(delay ?? time ?? "").")
        }
        try await waiting.show(result, of: celery, task: name)
    }

    private func requireResults(_ configuration: WorkerConfiguration) throws {
        if let app = configuration.python, app.backend.url == nil {
            let text = "--wait cannot read the app's results; set its result_backend to something other than rpc://"
            // A built-in task stores its result in the Redis of queues.yaml.
            guard configuration.resultBackend.url != nil else { throw CeleryError.notRunning(text) }
            StandardError.write("note: \(text)")
        } else if configuration.resultBackend.url == nil {
            throw CeleryError.noResultBackend("the task")
        }
    }

    /// Why the task may wait for ever.
    private func doubt(_ configuration: WorkerConfiguration) -> String? {
        let catalogue = configuration.catalogue
        guard let file = configuration.file, agent == nil, !catalogue.isPartitioned(name) else { return nil }
        if session != nil, queue == nil, catalogue.partitions != nil { return nil }
        let target = queue ?? catalogue.queue(forTask: name).name
        guard catalogue[target] == nil, target != QueueCatalogue.processQueue else { return nil }
        let why =
            queue == nil
            ? "no route in \(file) matches \(name), so it goes to queue \(target)" : "it goes to queue \(target)"
        return "\(why), which is not in \(file); check that a worker consumes it"
    }

    private func positional() throws -> [CeleryValue] {
        guard case .array(let values) = try Self.parse(args, "--args") else {
            throw ValidationError("--args must be a JSON array, e.g. --args '[1, 2]'")
        }
        return values
    }

    private func keywords() throws -> CeleryMap {
        guard case .map(let map) = try Self.parse(kwargs, "--kwargs") else {
            throw ValidationError("--kwargs must be a JSON object, e.g. --kwargs '{\"x\": 1}'")
        }
        return map
    }

    private func options() throws -> SendOptions {
        if ignoreResult, waiting.wait != nil {
            throw ValidationError("--wait needs a result and cannot be used with --ignore-result")
        }
        var options = SendOptions(queue: queue, countdown: countdown?.duration, expires: expires?.duration)
        if let priority { options.priority = priority }
        if let serializer {
            guard let type = ContentType(serializer: serializer), [.json, .msgpack, .yaml].contains(type) else {
                throw ValidationError("--serializer must be json, msgpack or yaml, not \(serializer)")
            }
            options.serializer = type
        }
        if agent != nil, queue != nil {
            throw ValidationError("--agent selects the queue and cannot be used with --queue")
        }
        if let eta {
            guard countdown == nil else { throw ValidationError("--eta cannot be used with --countdown") }
            guard let time = Timestamp(iso: eta) else {
                throw ValidationError("--eta must be a time such as 2027-01-31T09:00+01:00, not \(eta)")
            }
            options.eta = time
        }
        options.agentID = agent
        options.sessionID = session
        options.id = taskID
        // --wait needs a result, also of a task that stores none by default.
        options.ignoreResult = ignoreResult ? true : waiting.wait == nil ? nil : false
        options.appRole = .decides
        return options
    }

    private static func parse(_ text: String, _ option: String) throws -> CeleryValue {
        do {
            return try JSONParser.parse(Array(text.utf8))
        } catch {
            throw ValidationError("\(option): \(error)")
        }
    }
}
