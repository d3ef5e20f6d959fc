import CeleryProtocol
import ChardAlerts
import OrderedCollections

/// `GET /api/v1/alerts`: what fires now, the gravest first.
enum AlertsAPI: API {
    static let path = "/api/v1/alerts"
    static let description = APIDescription(
        tag: "Alerts",
        summary: "List firing alerts, most severe first",
        schema: .list(
            "alerts",
            of: .schema([
                ("rule", "string"), ("subject", "string"), ("severity", "string"), ("text", "string"),
                ("advice", "string"), ("since", "number"), ("is_acknowledged", "boolean"),
            ])
        )
    )

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        .json(["alerts": .array(monitor.alerts.firing.map { .map($0.map) })])
    }
}
