import CeleryProtocol
import CeleryWorker
import ChardStores

/// What the broker has reported during one search for steps. It is asked each question only once.
struct BrokerSurvey {
    private let celery: Celery
    private var statusByQueue: [String: QueueStatus] = [:]
    /// Whether there are delayed tasks, or nil until the broker has been asked.
    private var cachedHasDelayedTasks: Bool?

    init(_ celery: Celery) { self.celery = celery }

    /// Whether a message waits in one of these queues.
    mutating func hasBacklog(in queues: Set<String>) async throws -> Bool {
        for queue in queues where try await status(of: queue).messages > 0 { return true }
        return false
    }

    /// The numbers of messages and consumers of a queue. Both are 0 if the broker reports nothing for it.
    mutating func status(of queue: String) async throws -> QueueStatus {
        if let cached = statusByQueue[queue] { return cached }
        let status = try await celery.occupancy(of: queue) ?? QueueStatus(messages: 0, consumers: 0)
        statusByQueue[queue] = status
        return status
    }

    mutating func hasDelayedTasks() async throws -> Bool {
        if let cachedHasDelayedTasks { return cachedHasDelayedTasks }
        let hasTasks = try await celery.hasDelayedTasks()
        cachedHasDelayedTasks = hasTasks
        return hasTasks
    }
}
