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
    /// The errors of this endpoint, beyond those that every endpoint can return.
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
