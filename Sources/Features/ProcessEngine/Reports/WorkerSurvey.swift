import CeleryProtocol
import CeleryWorker
import OrderedCollections

/// The workers that reply to remote control during one search for steps, and what they consume.
struct WorkerSurvey {
    /// What the workers say about some tasks.
    struct TaskQuery {
        /// The IDs of the tasks that a worker has.
        var heldTasks: Set<String>
        /// The workers that have replied to all queries.
        var repliers: Set<String>
    }

    private struct NoReplies: Error, CustomStringConvertible {
        let description = "no worker replied to remote control"
    }

    private let celery: Celery
    private var queuesByWorker: [String: Set<String>] = [:]
    /// The workers that run Celery instead of Chard.
    private var celeryWorkers: Set<String> = []

    /// Asks the workers what they are and what they consume.
    ///
    /// - Throws: If no worker replies.
    init(_ celery: Celery) async throws {
        self.celery = celery
        let (statsByWorker, consumed) = try await celery.inspect().statsAndQueues()

        for (worker, reply) in consumed {
            guard let workerStats = statsByWorker[worker], let list = reply.arrayValue else { continue }
            queuesByWorker[worker] = Set(list.compactMap { $0["name"]?.stringValue })
            if workerStats["chard"] == nil { celeryWorkers.insert(worker) }
        }
        if queuesByWorker.isEmpty { throw NoReplies() }
    }

    /// The queues that any worker consumes.
    var consumedQueues: Set<String> { Set(queuesByWorker.values.joined()) }

    /// The queues that Celery's workers consume.
    var celeryQueues: Set<String> { Set(celeryWorkers.flatMap { queuesByWorker[$0] ?? [] }) }

    /// Whether a worker consumes at least one of these queues.
    func hasConsumer(ofAny queues: Set<String>) -> Bool {
        queuesByWorker.values.contains { !$0.isDisjoint(with: queues) }
    }

    /// How many of these workers consume the queue.
    func consumerCount(of queue: String, among workers: Set<String>) -> Int {
        workers.count { queuesByWorker[$0, default: []].contains(queue) }
    }

    /// Asks the workers which of these tasks they have.
    ///
    /// - Throws: If none of the surveyed workers replies.
    func query(tasks ids: Set<String>) async throws -> TaskQuery {
        let replies = try await celery.inspect()("query_task", arguments: ["ids": .array(ids.map { .string($0) })])
        let heldTasks = ids.filter { id in replies.values.contains { $0[id] != nil } }
        var query = TaskQuery(heldTasks: heldTasks, repliers: Set(replies.keys).intersection(queuesByWorker.keys))
        if query.repliers.isEmpty { throw NoReplies() }
        guard heldTasks.count < ids.count, !celeryWorkers.isEmpty else { return query }

        // Celery's reply to query_task may leave out tasks with an ETA.
        let scheduled = try await celery.inspect(Array(celeryWorkers))("scheduled")
        let silentWorkers = celeryWorkers.subtracting(scheduled.keys)
        query.repliers.subtract(silentWorkers)
        query.heldTasks.formUnion(ids.intersection(scheduled.values.flatMap(Self.taskIDs(inScheduled:))))
        return query
    }

    /// The IDs of the tasks in a worker's reply to `scheduled`.
    private static func taskIDs(inScheduled reply: CeleryValue) -> [String] {
        reply.arrayValue?.compactMap { $0["request"]?["id"]?.stringValue } ?? []
    }
}
