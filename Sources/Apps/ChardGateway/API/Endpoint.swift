/// One operation of the API. Requests are validated against this declaration, and the OpenAPI document is made from it.
final class Endpoint: Sendable {
    typealias Handler = @Sendable (GatewayRequest) async throws -> Reply

    enum Method: String, Sendable {
        case get = "GET"
        case post = "POST"
        case put = "PUT"
        case patch = "PATCH"
        case delete = "DELETE"
    }

    /// A successful response.
    struct Response: Sendable {
        var status: Int
        var description: String
        var schema: Schema?
        var contentType: String

        init(_ status: Int, _ description: String, _ schema: Schema? = nil, contentType: String = "application/json") {
            self.status = status
            self.description = description
            self.schema = schema
            self.contentType = contentType
        }
    }

    let method: Method
    /// For example `/v1/tasks/{id}`.
    let path: String
    /// The name of the function in generated clients, and the `operation` label of metrics.
    let id: String
    let summary: String
    let parameters: [Parameter]
    let body: Schema?
    let responses: [Response]
    /// Those beyond the ones that every endpoint can have.
    let problems: [Problem.Kind]
    let handler: Handler

    init(
        _ method: Method,
        _ path: String,
        id: String,
        summary: String,
        parameters: [Parameter] = [],
        body: Schema? = nil,
        responses: [Response],
        problems: [Problem.Kind] = [],
        handler: @escaping Handler
    ) {
        self.method = method
        self.path = path
        self.id = id
        self.summary = summary
        self.parameters = parameters
        self.body = body
        self.responses = responses
        self.problems = problems
        self.handler = handler
    }
}

/// A value in the path, the query or a header.
struct Parameter: Sendable {
    enum Place: String, Sendable { case path, query, header }

    let place: Place
    let name: String
    let description: String
    let schema: Schema

    static func path(_ name: String, _ description: String, _ schema: Schema = .string(length: 1...200)) -> Self {
        Self(place: .path, name: name, description: description, schema: schema)
    }

    static func query(_ name: String, _ description: String, _ schema: Schema = .string(length: 1...200)) -> Self {
        Self(place: .query, name: name, description: description, schema: schema)
    }

    static func header(_ name: String, _ description: String, _ schema: Schema = .string(length: 1...255)) -> Self {
        Self(place: .header, name: name, description: description, schema: schema)
    }

    static let idempotencyKey = header(
        "Idempotency-Key",
        "Makes the request safe to repeat: the same key and body return the same resource."
    )
    static let prefer = header(
        "Prefer",
        "`wait=SECONDS` holds the response until the work has finished, for at most that long.",
        .string()
    )
    static let cursor = query("cursor", "The `next_cursor` of the previous page.", .string(length: 1...1000))
    static let limit = query("limit", "The most items on a page. Default: 50.", .integer(1...200))
}
