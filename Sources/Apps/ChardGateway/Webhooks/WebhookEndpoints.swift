import CeleryWorker

/// The delivery state of webhooks, and their description in the OpenAPI document.
enum WebhookEndpoints {
    /// One type of webhook in the OpenAPI document.
    struct Event {
        let name: String
        let summary: String
        let body: Schema
    }

    static let all = [endpoint(.task, below: "/v1/tasks"), endpoint(.process, below: "/v1/processes")]

    /// The requests that the gateway sends to receivers.
    static let events: [Event] = [
        Event(name: "task.ended", summary: "A task has ended", body: event("TaskEnded", data: TaskSchemas.task)),
        Event(
            name: "process.ended",
            summary: "A durable process has ended",
            body: event("ProcessEnded", data: ProcessResource.schema)
        ),
    ]

    private static let status = Schema.named(
        "Webhook",
        "The delivery of a webhook.",
        .object([
            .required("url", .string(), "The destination."),
            .required(
                "state",
                .named(
                    "WebhookState",
                    "A webhook is `waiting` until its task or process ends, and `delivering` while attempts remain.",
                    .choice(WebhookQueue.State.allCases.map(\.rawValue))
                ),
                "The state of the delivery."
            ),
            .required("attempts", .integer(), "The attempts so far."),
            .required("error", .nullable(.string()), "Why the last attempt failed."),
        ])
    )

    private static func event(_ name: String, data: Schema) -> Schema {
        .named(
            name,
            "The body of a webhook, signed as Standard Webhooks specifies.",
            .object([
                .required("type", .string(), "The type of the event."),
                .required("timestamp", .time, "When the gateway noticed the end."),
                .required("id", .string(), "The ID of the task or process."),
                .required("data", .nullable(data), "The task or process, or null if it is larger than 1 MiB."),
            ])
        )
    }

    private static func endpoint(_ kind: WebhookSubject.Kind, below path: String) -> Endpoint {
        Endpoint(
            .get,
            path + "/{id}/webhook",
            id: "get_\(kind.rawValue)_webhook",
            summary: "Get the delivery state of a \(kind.rawValue)'s webhook",
            parameters: [.path("id", "The ID of the \(kind.rawValue).")],
            responses: [.init(200, "The webhook.", status)],
            problems: [.notFound]
        ) { request in
            let queue = request.gateway.webhooks.queue(of: request.client)
            guard let status = try await queue.status(of: WebhookSubject(kind, request["id"])) else {
                throw Problem(
                    .notFound,
                    "the client has no \(kind.rawValue) with this ID and a webhook, or it has expired"
                )
            }
            return Reply(
                200,
                [
                    "url": .string(status.url),
                    "state": .string(status.state.rawValue),
                    "attempts": .int(status.attempts),
                    "error": status.error.map(CeleryValue.string) ?? .null,
                ]
            )
        }
    }
}
