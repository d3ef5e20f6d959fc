import CeleryWorker

/// The bodies of the task endpoints.
enum TaskSchemas {
    private static let seconds = Schema.number(0...31_536_000)
    private static let tenant = Schema.oneOf([.integer(), .string(length: 1...200)])

    static let request = Schema.named(
        "TaskRequest",
        "A task to run.",
        .object([
            .required("task", .string(length: 1...200), "The name of the task."),
            .optional("args", .array(.any), "Positional arguments."),
            .optional("kwargs", .jsonObject, "Keyword arguments."),
            .optional("countdown", seconds, "Seconds to wait before the task starts, at most a year."),
            .optional("eta", .time, "The earliest start, at most a year ahead. Use either this or `countdown`."),
            // It sets no TTL in the broker, so that a worker can store REVOKED.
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

extension TaskSubmission {
    /// - Parameter body: A valid `TaskSchemas.request`.
    init(_ body: CeleryValue, now: Timestamp) throws(Problem) {
        var options = SendOptions()
        var fields: (name: String, args: [CeleryValue], kwargs: CeleryMap) = ("", [], [:])
        var tenant: CeleryValue? = nil
        var webhook: String? = nil
        var environment: String? = nil
        for (key, value) in body.mapValue ?? [:] {
            switch key {
            case "task": fields.name = value.stringValue ?? ""
            case "args": fields.args = value.arrayValue ?? []
            case "kwargs": fields.kwargs = value.mapValue ?? [:]
            case "countdown": options.countdown = value.doubleValue.map { .seconds($0) }
            case "eta": options.eta = value.stringValue.flatMap { Timestamp(iso: $0.uppercased()) }
            case "expires": options.expires = value.doubleValue.map { .seconds($0) }
            case "priority": if let number = value.intValue { options.priority = UInt8(clamping: number) }
            case "queue": options.queue = value.stringValue
            case "headers": options.headers = value.mapValue ?? [:]
            case "session": options.sessionID = value.stringValue
            case "tenant": tenant = value
            case "environment": environment = value.stringValue
            case "webhook": webhook = value.stringValue
            default: break
            }
        }
        let call = TaskCall(fields.name, args: fields.args, kwargs: fields.kwargs, options)
        self.init(call: call, tenant: tenant, webhook: webhook, environment: environment)
        guard options.eta == nil || options.countdown == nil else {
            throw Problem(.invalid, "the task has both eta and countdown; remove one")
        }
        guard delay(from: now) <= .seconds(31_536_000) else { throw Problem(.invalid, "eta is more than a year ahead") }
        guard fields.name.utf8.allSatisfy({ $0 > 0x20 && $0 != 0x7F }) else {
            throw Problem(.invalid, "the task's name contains a space or a control character")
        }
    }

    func delay(from now: Timestamp) -> Duration {
        let eta = call.options.eta.map { Duration.microseconds($0.microsecondsSince1970 - now.microsecondsSince1970) }
        return max(.zero, eta ?? call.options.countdown ?? .zero)
    }
}

extension TaskState {
    /// A worker has stored a state that the gateway cannot decode. The task may be running, or may have ended in any way.
    static let unreadable = TaskState.custom("UNREADABLE")
}

extension TaskView {
    /// A `TaskSchemas.task`. It has no traceback, which would show the workers' code.
    var resource: CeleryValue {
        let state = meta?.status ?? .pending
        var map: CeleryMap = [
            "id": .string(record.id), "task": .string(record.task), "state": .string(state.rawValue),
            "done": .bool(hasEnded),
            "created_at": .string(Timestamp(microsecondsSince1970: Int64(record.created) * 1000).iso),
        ]
        if !record.environment.isEmpty { map["environment"] = .string(record.environment) }
        if isHidden, meta == nil {
            map["warning"] =
                "the gateway cannot see this task's state, so it stays PENDING; the gateway's log has the fix"
        }
        guard let meta else { return .map(map) }
        if hasEnded, let time = meta.doneAt { map["ended_at"] = .string(time.iso) }
        if let laterState { map["later_state"] = .string(laterState.rawValue) }
        if state == .success, let reason = meta.others["chard_not_json"]?.stringValue {
            map["warning"] = .string("the result cannot be written as JSON: \(reason)")
        } else if state == .success {
            map["result"] = meta.result
        } else if state.isException || state == .unreadable {
            let exception = ExceptionRecord(meta.result)?.unwrapped
            map["error"] = [
                "type": .string(exception?.className ?? "Exception"), "message": .string(exception?.plainMessage ?? ""),
            ]
        } else if let progress {
            map["progress"] = progress
        }
        return .map(map)
    }

    /// The value of a custom state. That of STARTED only names the worker.
    var progress: CeleryValue? {
        guard let meta, case .custom = meta.status, meta.status != .unreadable, !meta.result.isNull else { return nil }
        return meta.result
    }
}
