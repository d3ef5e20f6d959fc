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
        for key in keys {
            if let queue = all.first(where: { $0.name == key }) ?? all.first(where: { $0.routingKey == key }) {
                self = .known(queue.name)
                return
            }
            if queues.contains(key) {
                self = .known(key)
                return
            }
        }

        // The task came from one of the queues that its worker consumes.
        let own = task.worker.flatMap { consumed[$0] } ?? []
        let served = Set((own.isEmpty ? all : own).map(\.name))
        if served.count == 1, let only = served.first {
            self = .known(only)
        } else {
            let guess = route.flatMap { served.isEmpty || served.contains($0) ? $0 : nil }
            self = .unknown(guess: guess, choices: served.isEmpty ? queues.sorted() : served.sorted())
        }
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
        guard case .unknown(let guess, let choices) = self else { return known ?? "" }
        switch choice {
        case .named(let name): return name
        case .routes:
            if let guess { return guess }
            throw .badRequest("Cannot retry the task: its worker consumes none of the queues in the monitor's routes.")
        case nil:
            let names = choices.isEmpty ? "" : ": \(choices.prefix(5).joined(separator: ", "))"
            throw .badRequest(
                "Cannot retry the task: its original queue is unknown. Choose one\(names)."
            )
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
