import CeleryProtocol
import CeleryWorker
import HTTPTypes
import Hummingbird
import NIOCore
import OrderedCollections

/// What the endpoints share that tell how the monitor fares.
protocol HealthCheckAPI: API {
    static var check: HealthAnswer.Path { get }
    static var summary: String { get }
}

extension HealthCheckAPI {
    static var path: String { check.rawValue }
    static var isPublic: Bool { true }
    static var description: APIDescription {
        APIDescription(
            tag: "Metrics",
            summary: summary,
            details: "Returns 503 with the same body if the check fails.",
            schema: ["type": "object"]
        )
    }

    static func answer(_ request: APIRequest, _ monitor: Monitor) async -> APIAnswer {
        let answer = await HealthAnswer.make(check, of: MonitorHealth(monitor), certificates: monitor.certificates)
        return APIAnswer(
            status: HTTPResponse.Status(code: answer.status),
            contentType: answer.contentType,
            body: ResponseBody(byteBuffer: ByteBuffer(bytes: answer.body))
        )
    }
}

/// `GET /health`: whether the monitor does its work; what Consul's check asks.
enum HealthAPI: HealthCheckAPI {
    static let check = HealthAnswer.Path.health
    static let summary = "Health check"
}

/// `GET /ready`: whether it knows all that it shows.
enum ReadyAPI: HealthCheckAPI {
    static let check = HealthAnswer.Path.ready
    static let summary = "Readiness check: whether all data sources are available"
}

/// `GET /live`: whether it lives; if not, it should be started anew.
enum LiveAPI: HealthCheckAPI {
    static let check = HealthAnswer.Path.live
    static let summary = "Liveness check"
}
