import CeleryProtocol
import HTTPTypes
import OrderedCollections

/// What Flower's two endpoints about the queues of a worker share (`flower/api/control.py`).
protocol ConsumerAPI: API {
    /// Celery's name for it.
    static var command: String { get }
    static var summary: String { get }

    static func failure(_ queue: String, _ worker: String) -> String
}

extension ConsumerAPI {
    static var method: HTTPRequest.Method { .post }
    static var description: APIDescription {
        .worker(summary, query: [.init(name: "queue", text: "Queue name", isRequired: true)])
    }

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let name = try monitor.worker(request)
        let queue = try request.required("queue")
        let ok = try await monitor.command(
            command,
            to: name,
            arguments: ["queue": .string(queue)],
            failure: failure(queue, name)
        )
        return .json(["message": ok])
    }
}

/// `POST /api/worker/queue/add-consumer/:name`.
enum AddConsumerAPI: ConsumerAPI {
    static let path = "/api/worker/queue/add-consumer/:name"
    static let command = "add_consumer"
    static let summary = "Start consuming a queue"

    static func failure(_ queue: String, _ worker: String) -> String {
        "Failed to add '\(queue)' consumer to '\(worker)' worker"
    }
}

/// `POST /api/worker/queue/cancel-consumer/:name`.
enum CancelConsumerAPI: ConsumerAPI {
    static let path = "/api/worker/queue/cancel-consumer/:name"
    static let command = "cancel_consumer"
    static let summary = "Stop consuming a queue"

    static func failure(_ queue: String, _ worker: String) -> String {
        "Failed to cancel '\(queue)' consumer from '\(worker)' worker"
    }
}
