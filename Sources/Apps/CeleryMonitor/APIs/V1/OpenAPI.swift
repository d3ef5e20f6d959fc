import CeleryProtocol
import CeleryWorker
import ChardWeb
import HTTPTypes
import OrderedCollections

/// `GET /api/openapi.json`: this API as OpenAPI 3.1 (https://spec.openapis.org/oas/v3.1.0), made of `Routes.apis`.
enum OpenAPI: API {
    static let path = "/api/openapi.json"
    static let description = APIDescription(tag: "Description", summary: "This document")

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        .json(document(urlPrefix: monitor.settings.urlPrefix))
    }

    static func document(urlPrefix: String) -> CeleryValue {
        var writer = OpenAPIWriter()
        for api in Routes.apis {
            let (path, about) = (pathTemplate(api.path), api.description)
            writer.add(api.method.rawValue, path, id: "\(api)", summary: about.summary, tag: about.tag, operation(api))
        }
        return writer.document(
            title: "Chard monitor",
            info: [
                "description": "Flower's REST API under its original paths, and Chard's own API under /api/v1.",
                "license": ["name": "See the project"],
            ],
            security: [
                "basic": ["type": "http", "scheme": "basic"],
                "bearer": ["type": "http", "scheme": "bearer", "bearerFormat": "JWT"],
            ],
            ["servers": [["url": .string(urlPrefix.isEmpty ? "/" : urlPrefix)]]]
        )
    }

    /// `/api/task/info/:id` as `/api/task/info/{id}`.
    static func pathTemplate(_ path: String) -> String {
        path.split(separator: "/", omittingEmptySubsequences: false)
            .map { $0.hasPrefix(":") ? "{\($0.dropFirst())}" : String($0) }.joined(separator: "/")
    }

    private static func operation(_ api: any API.Type) -> CeleryMap {
        let description = api.description
        var operation = CeleryMap()
        let role = api.isPublic ? "No authentication required." : "Role: \(api.role.rawValue)."
        operation["description"] = .string([description.details, role].compactMap { $0 }.joined(separator: " "))
        if api.isPublic { operation["security"] = [] }
        let parameters = parameters(api)
        if !parameters.isEmpty { operation["parameters"] = .array(parameters) }
        if let body = description.body {
            operation["requestBody"] = OpenAPIWriter.body(body.schema, as: body.contentType, isRequired: body.isRequired)
        }
        operation["responses"] = responses(api)
        return operation
    }

    private static func parameters(_ api: any API.Type) -> [CeleryValue] {
        let inPath = api.path.split(separator: "/").filter { $0.hasPrefix(":") }.map { part -> CeleryValue in
            let name = String(part.dropFirst())
            let text = api.description.path[name] ?? ""
            return OpenAPIWriter.parameter(name, in: "path", isRequired: true, text, ["type": "string"])
        }
        return inPath
            + api.description.query.map {
                OpenAPIWriter.parameter($0.name, in: "query", isRequired: $0.isRequired, $0.text, ["type": .string($0.type)])
            }
    }

    private static func responses(_ api: any API.Type) -> CeleryValue {
        let description = api.description
        var responses: CeleryMap = [
            "200": OpenAPIWriter.response(description.summary, description.schema, as: description.contentType)
        ]
        var refusals = description.refusals
        if !api.isPublic {
            refusals[401] = "authentication required"
            if refusals[403] == nil {
                refusals[403] =
                    api.method == .get ? "the role does not allow it" : "the role or read-only mode does not allow it"
            }
            refusals[429] = "too many requests"
        }
        let isOurs = api.path.hasPrefix("/api/v1/")
        let schema: CeleryValue = isOurs ? .schema([("error", "string")]) : ["type": "string"]
        for (status, text) in refusals.sorted(by: { $0.key < $1.key }) {
            responses["\(status)"] = OpenAPIWriter.response(text, schema, as: isOurs ? "application/json" : "text/plain")
        }
        return .map(responses)
    }
}
