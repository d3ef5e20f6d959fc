/// The table of all operations below `/v1`, from which the routes and the OpenAPI document are made.
enum Endpoints {
    static let all: [Endpoint] = TaskEndpoints.all + ProcessEndpoints.all + SessionEndpoints.all + WebhookEndpoints.all
}
