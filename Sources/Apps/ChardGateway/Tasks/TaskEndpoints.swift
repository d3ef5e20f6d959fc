import CeleryWorker

/// The endpoints below `/v1/tasks`, which send, list, read, follow and cancel tasks.
enum TaskEndpoints {
    /// The ID of the endpoint that sends tasks.
    static let createID = "create_task"

    private static let id = Parameter.path("id", "The task's ID.")
    private static let lastEventID = Parameter.header("Last-Event-ID", "The ID of the last event received.", .string())
    private static let oneOrBatch = Schema.oneOf([TaskSchemas.task, TaskSchemas.batch])
    /// Results can be large, so a list reads only this many tasks at a time.
    private static let tasksPerRead = 25

    static let all = [
        Endpoint(
            .post,
            "/v1/tasks",
            id: createID,
            summary: "Run a task, or a batch of tasks",
            parameters: [.idempotencyKey, .prefer],
            body: .oneOf([TaskSchemas.request, TaskSchemas.batchRequest]),
            responses: [
                .init(200, "Every task has ended.", oneOrBatch),
                .init(202, "The broker has stored every task.", oneOrBatch),
            ],
            problems: [.unknownTask, .keyReused, .conflict],
            handler: create
        ),
        Endpoint(
            .get,
            "/v1/tasks",
            id: "list_tasks",
            summary: "List the client's tasks, newest first, without their results and progress",
            parameters: [.cursor, .limit],
            responses: [.init(200, "A page of tasks.", .page("TaskPage", of: TaskSchemas.task))],
            handler: list
        ),
        Endpoint(
            .get,
            "/v1/tasks/{id}",
            id: "get_task",
            summary: "Get a task's state, progress, result or error",
            parameters: [id, .prefer],
            responses: [.init(200, "The task.", TaskSchemas.task)],
            handler: get
        ),
        Endpoint(
            .post,
            "/v1/tasks/{id}/cancel",
            id: "cancel_task",
            summary: "Revoke a task, and terminate it if it is running",
            parameters: [id, .prefer],
            responses: [
                .init(200, "The task has ended. Its state says whether it was revoked.", TaskSchemas.task),
                .init(202, "The worker has been told to stop the task.", TaskSchemas.task),
            ],
            handler: cancel
        ),
        Endpoint(
            .get,
            "/v1/tasks/{id}/events",
            id: "stream_task_events",
            summary: "Follow a task as server-sent events: state, progress, token, reset and end",
            parameters: [id, lastEventID],
            responses: [
                .init(200, "The events.", .string(), contentType: "text/event-stream"),
                .init(204, "The client has already received the last event."),
            ],
            handler: events
        ),
    ]

    @Sendable private static func create(_ request: GatewayRequest) async throws -> Reply {
        let batch = request.body["tasks"]?.arrayValue
        let sent = try await request.beforeWaiting {
            try await TaskSender(request, isBatch: batch != nil).send(batch ?? [request.body])
        }
        var views: [TaskView]
        if sent.isRepeat {
            views = try await replayedViews(of: sent.records, for: request)
        } else {
            views = sent.records.map(request.gateway.tasks.notePending)
        }

        // The tasks are stored, so the client must get their IDs even if the wait fails.
        views = (try? await waitForEnd(of: views, for: request)) ?? views

        let status = views.allSatisfy(\.hasEnded) ? 200 : 202
        var reply: Reply
        if batch == nil {
            reply = Reply(status, views[0].resource, location: "/v1/tasks/\(views[0].record.id)")
        } else {
            reply = Reply(status, ["tasks": .array(views.map(\.resource))])
        }
        if sent.isRepeat { reply.headers.append(("Idempotent-Replayed", "true")) }
        return reply
    }

    @Sendable private static func list(_ request: GatewayRequest) async throws -> Reply {
        let tasks = request.gateway.tasks
        let page = try await tasks.ledger.page(of: request.client.name, after: request.cursor, limit: request.limit)

        var items: [CeleryValue] = []
        for start in stride(from: 0, to: page.records.count, by: tasksPerRead) {
            let records = Array(page.records.dropFirst(start).prefix(tasksPerRead))
            for view in try await tasks.views(of: records) {
                var item = view.resource.mapValue ?? [:]
                item.removeAll { $0.key == "result" || $0.key == "progress" }
                items.append(.map(item))
            }
        }
        return .page(items, next: page.next)
    }

    @Sendable private static func get(_ request: GatewayRequest) async throws -> Reply {
        let view = try await request.beforeWaiting { try await find(request) }
        return Reply(200, try await waitForEnd(of: [view], for: request)[0].resource)
    }

    @Sendable private static func cancel(_ request: GatewayRequest) async throws -> Reply {
        var view = try await find(request)
        if !view.hasEnded {
            try await request.gateway.tasks.cancel(view)
            view = try await waitForEnd(of: reload([view], for: request), for: request)[0]
        }
        return Reply(view.hasEnded ? 200 : 202, view.resource)
    }

    @Sendable private static func events(_ request: GatewayRequest) async throws -> Reply {
        let first = try await find(request)
        let lastID = request.parameters[lastEventID.name]?.stringValue
        guard lastID != TaskEvents.endID else { return Reply(204) }

        let tasks = request.gateway.tasks
        let states = try tasks.backend(of: first.record).states
        return Reply { stream in
            var events = TaskEvents(after: lastID)
            func send(_ view: TaskView) async throws {
                let view = try await tasks.settle([view])[0]
                guard !view.isForgotten else { return }
                for event in events.advance(to: view) {
                    try await stream.send(event.name, event.data, id: event.id)
                }
            }

            if first.hasEnded {
                try await send(first)
            } else {
                try await states.follow(first.record, everyState: true, send)
            }
        }
    }

    /// The task that the request's path names.
    private static func find(_ request: GatewayRequest) async throws -> TaskView {
        let views = try await request.gateway.tasks.views(of: [request["id"]], client: request.client.name)
        guard let view = views[0] else {
            throw Problem(
                .notFound,
                "the client has no task with this ID, or its result or gateway.retention has expired"
            )
        }
        return view
    }

    /// The tasks that an earlier request with the same idempotency key has created.
    private static func replayedViews(
        of records: [TaskRecord],
        for request: GatewayRequest
    ) async throws -> [TaskView] {
        let ids = records.map(\.id)
        let views = try await request.gateway.tasks.views(of: ids, client: request.client.name)
        return try zip(ids, views).map { id, view in
            guard let view else {
                throw Problem(
                    .conflict,
                    "this Idempotency-Key has already run the task \(id), whose result has expired"
                )
            }
            return view
        }
    }

    /// Returns the tasks when all have ended, or when the time of `Prefer: wait` is up.
    private static func waitForEnd(of views: [TaskView], for request: GatewayRequest) async throws -> [TaskView] {
        guard request.wait != nil, !views.allSatisfy(\.hasEnded) else { return views }

        let tasks = request.gateway.tasks
        let ended = try await request.waiting {
            var views = views
            for index in views.indices where !views[index].hasEnded {
                let view = views[index]
                try await tasks.backend(of: view.record).states.follow(view.record, everyState: false) { latest in
                    views[index] = latest
                }
            }
            return views
        }

        if let ended {
            let settled = try await tasks.settle(ended)
            if !settled.contains(where: \.isForgotten) { return settled }
        }
        return try await reload(views, for: request)
    }

    /// Reads the tasks' states again, and also their records, because another request may have settled them.
    private static func reload(_ views: [TaskView], for request: GatewayRequest) async throws -> [TaskView] {
        let latest = try await request.gateway.tasks.views(of: views.map(\.record.id), client: request.client.name)
        return zip(latest, views).map { new, old in new ?? old }
    }
}
