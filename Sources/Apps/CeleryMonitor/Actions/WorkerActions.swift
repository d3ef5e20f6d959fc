import CeleryProtocol
import CeleryWorker
import ChardMonitorModel

/// What is asked of one worker by a command that it answers.
protocol WorkerAction: Action {
    var command: WorkerCommand { get }

    func ask(_ control: ControlClient) async throws -> [ControlClient.Reply]
}

extension WorkerAction {
    var subject: String { command.worker }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        try await command.outcome(ask(monitor.celery.control), monitor)
    }
}

/// Ends a worker warmly.
struct WorkerShutdown: Action {
    static let name = "worker-shutdown"
    let command: WorkerCommand

    init(_ form: ActionForm) throws(PageError) { command = try WorkerCommand(confirmed: form) }

    var subject: String { command.worker }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        try await monitor.celery.control.shutdown(.init(to: [command.worker]))
        return "Sent a shutdown command to \(command.worker)."
    }
}

struct WorkerPoolRestart: WorkerAction {
    static let name = "worker-pool-restart"
    let command: WorkerCommand

    init(_ form: ActionForm) throws(PageError) { command = try WorkerCommand(confirmed: form) }

    func ask(_ control: ControlClient) async throws -> [ControlClient.Reply] {
        try await control.restartPool(command.options)
    }
}

struct WorkerPoolGrow: WorkerAction {
    static let name = "worker-pool-grow"
    let command: WorkerCommand
    private let count: Int

    init(_ form: ActionForm) throws(PageError) {
        command = try WorkerCommand(form)
        count = try form.integer("count", in: 1...1000)
    }

    var details: String { "by \(count)" }

    func ask(_ control: ControlClient) async throws -> [ControlClient.Reply] {
        try await control.growPool(by: count, command.options)
    }
}

struct WorkerPoolShrink: WorkerAction {
    static let name = "worker-pool-shrink"
    let command: WorkerCommand
    private let count: Int

    init(_ form: ActionForm) throws(PageError) {
        command = try WorkerCommand(form)
        count = try form.integer("count", in: 1...1000)
    }

    var details: String { "by \(count)" }

    func ask(_ control: ControlClient) async throws -> [ControlClient.Reply] {
        try await control.shrinkPool(by: count, command.options)
    }
}

struct WorkerAutoscale: WorkerAction {
    static let name = "worker-autoscale"
    let command: WorkerCommand
    private let minimum: Int
    private let maximum: Int

    init(_ form: ActionForm) throws(PageError) {
        command = try WorkerCommand(form)
        minimum = try form.integer("minimum", in: 0...10_000)
        maximum = try form.integer("maximum", in: 1...10_000)
        guard minimum <= maximum else { throw .badRequest("The minimum must not be greater than the maximum.") }
    }

    var details: String { "\(minimum) to \(maximum)" }

    func ask(_ control: ControlClient) async throws -> [ControlClient.Reply] {
        try await control.autoscale(maximum: maximum, minimum: minimum, command.options)
    }
}

struct WorkerAddConsumer: WorkerAction {
    static let name = "worker-add-consumer"
    let command: WorkerCommand
    private let queue: String
    private let exchange: String?
    private let routingKey: String?

    init(_ form: ActionForm) throws(PageError) {
        command = try WorkerCommand(form)
        queue = try form.text("queue")
        (exchange, routingKey) = (form.value("exchange"), form.value("routing_key"))
        // AMQP 0-9-1, §4.2.5.3: short strings.
        for name in [queue, exchange ?? "", routingKey ?? ""] where name.utf8.count > 255 {
            throw .badRequest("Queue names, exchange names and routing keys are limited to 255 bytes.")
        }
    }

    var details: String { queue }

    func ask(_ control: ControlClient) async throws -> [ControlClient.Reply] {
        try await control.addConsumer(queue, exchange: exchange, routingKey: routingKey, command.options)
    }
}

struct WorkerCancelConsumer: WorkerAction {
    static let name = "worker-cancel-consumer"
    let command: WorkerCommand
    private let queue: String

    init(_ form: ActionForm) throws(PageError) {
        command = try WorkerCommand(form)
        queue = try form.text("queue")
    }

    var details: String { queue }

    func ask(_ control: ControlClient) async throws -> [ControlClient.Reply] {
        try await control.cancelConsumer(queue, command.options)
    }
}

/// How often a task may start on a worker.
struct WorkerRateLimit: WorkerAction {
    static let name = "worker-rate-limit"
    let command: WorkerCommand
    private let task: String
    private let rate: String

    init(_ form: ActionForm) throws(PageError) {
        command = try WorkerCommand(form, forAllBy: "everywhere")
        (task, rate) = (try form.text("task"), try form.text("rate"))
    }

    var details: String { "\(task) to \(rate)\(command.isForAll ? ", at all workers" : "")" }

    func ask(_ control: ControlClient) async throws -> [ControlClient.Reply] {
        let limit = ["0", "none"].contains(rate.lowercased()) ? nil : rate
        return try await control.rateLimit(task, to: limit, command.options)
    }
}

/// How long a task may run on a worker.
struct WorkerTimeLimit: WorkerAction {
    static let name = "worker-time-limit"
    let command: WorkerCommand
    private let task: String
    private let soft: Double?
    private let hard: Double?

    init(_ form: ActionForm) throws(PageError) {
        command = try WorkerCommand(form, forAllBy: "everywhere")
        task = try form.text("task")
        soft = try Self.seconds(form, "soft")
        hard = try Self.seconds(form, "hard")
    }

    private static func seconds(_ form: ActionForm, _ key: String) throws(PageError) -> Double? {
        guard let text = form.value(key) else { return nil }
        guard let seconds = Double(text), seconds > 0, seconds <= 31_536_000 else {
            throw .badRequest("The \(key) time limit must be a number of seconds up to one year, not \(text).")
        }
        return seconds
    }

    var details: String {
        "\(task) to \(soft.map { Format.duration($0) } ?? "none") soft, \(hard.map { Format.duration($0) } ?? "none") hard"
            + (command.isForAll ? ", at all workers" : "")
    }

    func ask(_ control: ControlClient) async throws -> [ControlClient.Reply] {
        try await control.timeLimit(
            task,
            soft: soft.map { .seconds($0) },
            hard: hard.map { .seconds($0) },
            command.options
        )
    }
}

/// Whether a worker tells of its tasks.
struct WorkerEvents: WorkerAction {
    static let name = "worker-events"
    let command: WorkerCommand
    private let isEnabling: Bool

    init(_ form: ActionForm) throws(PageError) {
        command = try WorkerCommand(form)
        isEnabling = try form.text("enable") == "yes"
    }

    var details: String { isEnabling ? "on" : "off" }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        let text = try await command.outcome(ask(monitor.celery.control), monitor)
        monitor.fleet.switchEvents(of: command.worker, isEnabling)
        return text
    }

    func ask(_ control: ControlClient) async throws -> [ControlClient.Reply] {
        isEnabling
            ? try await control.enableEvents(command.options) : try await control.disableEvents(command.options)
    }
}

/// Forgets a worker that is gone, until it is heard of again.
struct WorkerForget: Action {
    static let name = "worker-forget"
    let command: WorkerCommand

    init(_ form: ActionForm) throws(PageError) { command = try WorkerCommand(form) }

    var subject: String { command.worker }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        guard monitor.fleet.worker(command.worker)?.isAlive != true else {
            throw PageError.badRequest("\(command.worker) is online. You can remove only offline or lost workers.")
        }
        monitor.fleet.forget(command.worker)
        monitor.changes.announce(.workers)
        return "Removed \(command.worker). It will reappear if it sends an event."
    }
}

/// Forgets all workers that are gone.
struct WorkerForgetDead: Action {
    static let name = "worker-forget-dead"

    init(_ form: ActionForm) throws(PageError) {}

    var subject: String { "all that are gone" }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        let dead = monitor.fleet.workers.filter { !$0.isAlive }
        for worker in dead { monitor.fleet.forget(worker.name) }
        monitor.changes.announce(.workers)
        return "Removed \(Format.number(dead.count, "worker"))."
    }
}
