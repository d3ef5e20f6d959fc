import HTTPTypes

/// One endpoint of the HTTP API: its method, path and role, what OpenAPI tells of it, and what it answers.
///
/// One endpoint is one type in APIs/ and a line in `Routes.apis`; the router, the Gatekeeper and `/api/openapi.json`
/// are made of that list. `APIHandler` checks read-only mode and writes the audit log for all that are not GET.
protocol API: Sendable {
    /// GET by default. An endpoint that changes anything must name another.
    static var method: HTTPRequest.Method { get }
    /// Hummingbird's form: `/api/task/info/:id`.
    static var path: String { get }
    static var role: Role { get }
    /// Whether nobody has to say who he is, as Flower has it for `/metrics` and `/healthcheck`.
    static var isPublic: Bool { get }
    static var description: APIDescription { get }

    /// The subject and details of its audit log entry. They never contain argument values or secrets.
    static func auditNote(_ request: APIRequest) -> (subject: String, details: String)

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer
}

extension API {
    static var method: HTTPRequest.Method { .get }
    static var role: Role { method == .get ? .viewer : .operator_ }
    static var isPublic: Bool { false }

    static func auditNote(_ request: APIRequest) -> (subject: String, details: String) {
        (request.parameters["name"] ?? request.parameters["id"] ?? "", "")
    }
}
