import CeleryProtocol
import CeleryWorker
import ChardAlerts
import ChardMonitorModel

/// Where a task goes that is sent again: to the queue that it came from, which is not always known.
enum RetryQueue: Sendable, Hashable {
    case known(String)
    /// Somebody has to choose: what the routes say, where a worker serves it, and all that could be.
    case unknown(guess: String?, choices: [String])

    /// A queue as a worker's `active_queues` tell of it.
    struct Consumed: Sendable, Hashable {
        var name: String
        var routingKey: String?

        static func list(_ report: WorkerReport?) -> [Consumed] {
            (report?.activeQueues ?? []).compactMap { queue in
                queue["name"]?.stringValue.map { Consumed(name: $0, routingKey: queue["routing_key"]?.stringValue) }
            }
        }
    }

    /// - Parameters:
    ///   - storedKey: The routing key that the stored result tells.
    ///   - route: Where the monitor's settings route the task's name.
    ///   - consumed: By worker.
    ///   - queues: Those of tasks that the broker has.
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
        let own = task.worker.flatMap { consumed[$0] } ?? []
        let served = Set((own.isEmpty ? all : own).map(\.name))
        if served.count == 1, let only = served.first {
            self = .known(only)
        } else {
            let guess = route.flatMap { served.isEmpty || served.contains($0) ? $0 : nil }
            self = .unknown(guess: guess, choices: served.isEmpty ? queues.sorted() : served.sorted())
        }
    }

    /// What an operator wants where it is not known.
    enum Choice: Sendable, Hashable {
        /// As the monitor's routes say.
        case routes
        case named(String)

        /// - Parameter field: Of a form; nil: he has not chosen.
        init?(_ field: String?) {
            guard let field else { return nil }
            self = field == "*" ? .routes : .named(field)
        }
    }

    /// - Throws: `PageError.badRequest` when somebody has to choose and nobody has.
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

    var known: String? { if case .known(let name) = self { name } else { nil } }
}

extension Monitor {
    /// Where the task is to go when it is sent again.
    ///
    /// - Parameter waits: Whether workers that have not told what they consume are waited for.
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

    /// - Throws: `PageError.badRequest` for a queue that is not there: it would be made, and nobody would serve it.
    func expectQueue(_ name: String) async throws {
        guard broker.queue(name) == nil, try await broker.status(name) == nil else { return }
        throw PageError.badRequest("Cannot retry the task: queue \(Format.short(name, 100)) no longer exists.")
    }
}
