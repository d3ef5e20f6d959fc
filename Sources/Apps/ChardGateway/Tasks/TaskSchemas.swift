/// The bodies of the task endpoints.
enum TaskSchemas {
    private static let seconds = Schema.number(0...Double(TaskSubmission.maxDelaySeconds))
    private static let tenant = Schema.oneOf([.integer(), .string(length: 1...200)])

    static let request = Schema.named(
        "TaskRequest",
        "A task to run.",
        .object([
            .required("task", .string(length: 1...200), "The name of the task."),
            .optional("args", .array(.any), "Positional arguments. A client of one tenant must use `kwargs`."),
            .optional("kwargs", .jsonObject, "Keyword arguments."),
            .optional("countdown", seconds, "Seconds to wait before the task starts, at most a year."),
            .optional("eta", .time, "The earliest start, at most a year ahead. Use either this or `countdown`."),
            // `expires` sets no TTL in the broker, so that a worker can store REVOKED.
            .optional("expires", seconds, "The task is revoked if it has not started within this many seconds."),
            .optional(
                "priority",
                .integer(0...255),
                "On RabbitMQ, higher runs first, if the queue has `max_priority`. On Redis, lower runs first."
            ),
            .optional("queue", .string(length: 1...200), "The queue, instead of the one that the routes select."),
            .optional("headers", .named("TaskHeaders", "Message headers.", .map(.string())), "Custom headers."),
            .optional("session", .string(length: 1...200), "The session that the task belongs to."),
            .optional("tenant", tenant, "The tenant, for a client that may act for several."),
            .optional("environment", .string(length: 1...100), "The environment, instead of the routed one."),
            .optional("webhook", .string(length: 1...2000), "A URL that is notified when the task ends."),
        ])
    )

    static let batchRequest = Schema.named(
        "TaskBatchRequest",
        "Several tasks to run. If one is invalid or denied, none is sent.",
        .object([.required("tasks", .array(request, count: 1...1000), "The tasks.")])
    )

    static let error = Schema.named(
        "TaskError",
        "The exception of a task.",
        .object([
            .required("type", .string(), "The exception's class, such as `ValueError`."),
            .required("message", .string(), "The exception's message."),
        ])
    )

    static let task = Schema.named(
        "Task",
        "A task and its state.",
        .object([
            .required("id", .string(), "The task's ID."),
            .required("task", .string(), "The task's name."),
            .required(
                "state",
                .string(),
                "PENDING, STARTED, PROGRESS, RETRY, SUCCESS, FAILURE, REVOKED, UNREADABLE or a custom state."
            ),
            .required("done", .boolean, "Whether the state is SUCCESS, FAILURE or REVOKED."),
            .required("created_at", .time, "When the gateway accepted the task."),
            .optional("ended_at", .time, "When the task ended."),
            .optional("later_state", .string(), "Another state that a worker stored after the task had ended."),
            .optional("environment", .string(), "The environment that runs the task."),
            .optional("warning", .string(), "Why the gateway cannot show the task's state or result."),
            .optional("progress", .any, "The task's last progress report."),
            .optional("result", .any, "The return value, in the state SUCCESS."),
            .optional("error", error, "The exception, in the states FAILURE, REVOKED, RETRY and UNREADABLE."),
        ])
    )

    static let batch = Schema.named(
        "TaskBatch",
        "The tasks of a batch.",
        .object([.required("tasks", .array(task), "In the order of the request.")])
    )
}
