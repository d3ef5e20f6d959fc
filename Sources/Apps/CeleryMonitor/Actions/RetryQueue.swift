import CeleryProtocol
import CeleryWorker
import ChardAlerts
import ChardMonitorModel

/// The queue for a retried task: its original one, which is not always known.
enum RetryQueue: Sendable, Hashable {
    case known(String)
    /// The operator must choose among `choices`. `guess` is the queue of the task's route, if a worker consumes it.
    case unknown(guess: String?, choices: [String])

    /// A queue in a worker's `active_queues` reply.
    struct Consumed: Sendable, Hashable {
        var name: String
        var routingKey: String?

        static func list(_ report: WorkerReport?) -> [Consumed] {
            (report?.activeQueues ?? []).compactMap { queue in
                queue["name"]?.stringValue.map { Consumed(name: $0, routingKey: queue["routing_key"]?.stringValue) }
            }
        }
    }

    /// An error names at most this many of the queues to choose from.
    private static let maxNamedChoices = 5

    /// Infers the original queue of a task.
    ///
    /// - Parameters:
    ///   - storedKey: The routing key in the stored result.
    ///   - route: The queue that the monitor's settings route the task to.
    ///   - consumed: The queues that each worker consumes.
    ///   - queues: The broker's task queues.
    init(
        _ task: TaskRecord,
        storedKey: String?,
        route: String?,
        consumed: [String: [Consumed]],
        queues: [String]
    ) {
        if task.isQueueTold, let name = task.queue {
            self = .known(name)
            return
        }

        // Otherwise only a routing key may be known, which is usually the name of a queue.
        let all = consumed.sorted { $0.key < $1.key }.flatMap(\.value)
        let keys = [storedKey, task.knowsQueue ? task.queue : nil].compactMap { $0 }
        if let name = Self.queue(forRoutingKeys: keys, consumed: all, queues: queues) {
            self = .known(name)
            return
        }

        // The task came from one of the queues that its worker consumes.
        let own = task.worker.flatMap { consumed[$0] } ?? []
        let candidates = Set((own.isEmpty ? all : own).map(\.name)).sorted()
        switch candidates.count {
        case 0: self = .unknown(guess: route, choices: queues.sorted())
        case 1: self = .known(candidates[0])
        default: self = .unknown(guess: candidates.first { $0 == route }, choices: candidates)
        }
    }

    /// The queue of the first routing key that leads to one.
    private static func queue(forRoutingKeys keys: [String], consumed: [Consumed], queues: [String]) -> String? {
        for key in keys {
            if let named = consumed.first(where: { $0.name == key }) { return named.name }
            if let bound = consumed.first(where: { $0.routingKey == key }) { return bound.name }
            if queues.contains(key) { return key }
        }
        return nil
    }

    /// The operator's choice for an unknown queue.
    enum Choice: Sendable, Hashable {
        /// Use the monitor's routes.
        case routes
        case named(String)

        /// - Parameter field: The value of the form field, or nil if nothing was chosen.
        init?(_ field: String?) {
            guard let field else { return nil }
            self = field == "*" ? .routes : .named(field)
        }
    }

    /// The name of the queue to send to.
    ///
    /// - Throws: `PageError.badRequest` if a choice is required but missing.
    func name(_ choice: Choice?) throws(PageError) -> String {
        switch (self, choice) {
        case (.known(let name), _), (.unknown, .named(let name)):
            return name
        case (.unknown(let guess, _), .routes):
            if let guess { return guess }
            throw .badRequest("Cannot retry the task: its worker consumes none of the queues in the monitor's routes.")
        case (.unknown(_, let choices), nil):
            let names = choices.isEmpty ? "" : ": \(choices.prefix(Self.maxNamedChoices).joined(separator: ", "))"
            throw .badRequest("Cannot retry the task: its original queue is unknown. Choose one\(names).")
        }
    }

    /// The name of the queue, or nil if the operator must choose.
    var known: String? { if case .known(let name) = self { name } else { nil } }
}

extension Monitor {
    /// The queue for a retry of the task.
    ///
    /// - Parameter waits: Whether to wait for workers that have not reported their queues.
    func retryQueue(of task: TaskRecord, _ stored: ResultMeta?, waits: Bool) async -> RetryQueue {
        var reports = inspector.known
        if !task.isQueueTold, waits || reports.isEmpty {
            reports = (try? await ask(.workers) { try await inspector.survey(age: 30) }) ?? reports
        }
        let catalogue = celery.configuration.catalogue
        let name = task.name ?? stored?.extended?.name
        return RetryQueue(
            task,
            storedKey: stored?.extended?.queue,
            route: name.flatMap { catalogue.settings(forTask: $0)?.queue ?? catalogue.route(forTask: $0)?.name },
            consumed: reports.mapValues(RetryQueue.Consumed.list),
            queues: broker.picture.queues.filter { !QueueNaming.isInternal($0.name) && !$0.isDeadLetters }.map(\.name)
        )
    }

    /// - Throws: `PageError.badRequest` for a missing queue, which would be created without a consumer.
    func expectQueue(_ name: String) async throws {
        guard broker.queue(name) == nil, try await broker.status(name) == nil else { return }
        throw PageError.badRequest("Cannot retry the task: queue \(Format.short(name, 100)) no longer exists.")
    }
}
