import CeleryProtocol
import CeleryWorker
import HTTPTypes
import Hummingbird
import NIOCore
import OrderedCollections

/// `GET /metrics`: Prometheus' text format.
enum MetricsAPI: API {
    static let path = "/metrics"
    static let isPublic = true
    static let description = APIDescription(
        tag: "Metrics",
        summary: "Prometheus metrics",
        details: "Flower's metrics under their original names, and Chard's with the prefix chard_.",
        schema: ["type": "string"],
        contentType: "text/plain"
    )

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        APIAnswer(
            contentType: PrometheusText.contentType,
            body: ResponseBody { writer in
                try await Exposition(monitor: monitor).write { try await writer.write(ByteBuffer(bytes: $0)) }
                try await writer.finish(nil)
            }
        )
    }
}
