import CeleryProtocol
import OrderedCollections

/// `GET /api/v1/whereabouts/<id>`: where a task is, and who says so.
enum WhereaboutsAPI: API {
    static let path = "/api/v1/whereabouts/:id"
    static let description = APIDescription(
        tag: "Tasks",
        summary: "Locate a task that has not run, with evidence from each source",
        path: ["id": "Task ID"],
        schema: .list(
            "evidence",
            of: .schema([("source", "string"), ("text", "string")]),
            more: ["verdict": ["type": "string"]]
        )
    )

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let id = try request.parameter("id")
        guard id.utf8.count <= 256 else { throw APIError.badRequest("invalid task ID: longer than 256 bytes") }
        let found = await whereabouts(of: id, monitor)
        return .json([
            "verdict": .string(found.verdict),
            "evidence": .array(found.evidence.map { ["source": .string($0.source), "text": .string($0.text)] }),
        ])
    }
}
