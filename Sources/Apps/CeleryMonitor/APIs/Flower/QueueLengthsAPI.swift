import CeleryProtocol
import ChardMonitorModel
import OrderedCollections

/// `GET /api/queues/length`: the queues that workers consume, else those of the settings, with what they hold
/// (`flower/api/tasks.py`, `flower/views/__init__.py`).
enum QueueLengthsAPI: API {
    static let path = "/api/queues/length"
    static let description = APIDescription(
        tag: "Queues",
        summary: "Get the lengths of the active queues",
        schema: [
            "type": "object", "required": ["active_queues"],
            "properties": [
                "active_queues": [
                    "type": "array",
                    "items": [
                        "type": "object", "required": ["name", "messages"],
                        "properties": [
                            "name": ["type": "string"], "messages": ["type": "integer"],
                            "messages_ready": ["type": "integer"], "messages_unacknowledged": ["type": "integer"],
                            "consumers": ["type": "integer"],
                        ],
                    ],
                ]
            ],
        ],
        refusals: [503: "the broker's metrics are unavailable"]
    )

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let picture = monitor.broker.picture
        guard picture.time > 0 else {
            throw APIError.unavailable(picture.problem ?? "the broker has not reported its queues yet")
        }
        let reports = try await monitor.inspector.survey(age: 60)
        var names = Set<String>()
        for report in reports.values {
            for queue in report.activeQueues ?? [] { if let name = queue["name"]?.stringValue { names.insert(name) } }
        }
        let queues = picture.queues.filter { names.isEmpty ? $0.isConfigured : names.contains($0.name) }
        let values = queues.sorted { $0.name < $1.name }.map { queue -> CeleryValue in
            // On Redis, Flower reports the length of the lists.
            let messages = queue.ready + (picture.redis == nil ? queue.unacknowledged : 0)
            var fields: CeleryMap = [
                "name": .string(queue.name), "messages": .int(messages), "messages_ready": .int(queue.ready),
            ]
            fields["messages_unacknowledged"] = queue.knownUnacknowledged.map(CeleryValue.int)
            fields["consumers"] = queue.knownConsumers.map(CeleryValue.int)
            return .map(fields)
        }
        return .json(["active_queues": .array(values)])
    }
}
