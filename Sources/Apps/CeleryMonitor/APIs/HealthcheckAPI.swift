import CeleryProtocol
import OrderedCollections

/// `GET /healthcheck`: whether this process answers.
enum HealthcheckAPI: API {
    static let path = "/healthcheck"
    static let isPublic = true
    static let description = APIDescription(
        tag: "Metrics",
        summary: "Check that the monitor responds",
        schema: ["type": "string", "const": "OK"],
        contentType: "text/plain"
    )

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer { .text("OK") }
}
