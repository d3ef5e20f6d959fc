import CeleryWorker
import ChardIO
import ChardPython
import ChardStores

/// An authorized and routed task.
struct PreparedTask {
    var submission: TaskSubmission
    var entry: TaskLedger.Entry
    /// Nil until the admission if the app builds the messages.
    var messages: TaskMessages?
}

/// Authorizes, routes and encodes the tasks of one request for `TaskSender`.
struct TaskPreparer {
    private let request: GatewayRequest
    private let isBatch: Bool
    private let now: Timestamp
    private var gateway: Gateway { request.gateway }

    init(_ request: GatewayRequest, isBatch: Bool) {
        self.request = request
        self.isBatch = isBatch
        now = Timestamp(microsecondsSince1970: request.gateway.context.clock.wallTime)
    }

    /// Points a problem at the task of a batch that caused it.
    func located(_ error: any Error, atTask index: Int) -> any Error {
        guard isBatch, var problem = Problem(converting: error) else { return error }
        problem.pointer = "/tasks/\(index)"
        return problem
    }

    /// Authorizes and routes one task, and encodes it unless the app does that.
    func prepare(_ body: CeleryValue) async throws -> PreparedTask {
        var submission = try TaskSubmission(body, now: now)
        try gateway.access.authorize(&submission, of: request)
        if let url = submission.webhook { try gateway.webhooks.check(url, of: request) }

        let environment = try gateway.environments.route(submission, of: request)
        let backend = try gateway.tasks.backend(named: environment.name)
        if let outage = backend.outage { throw outage }

        let delay = submission.delay(from: now)
        var entry = TaskLedger.Entry(
            id: SendAttempt.makeTaskID(),
            task: submission.call.name,
            environment: backend.name,
            lifetime: gateway.tasks.ledger.retention + delay,
            due: now.advanced(by: delay),
            hasAttempts: request.idempotencyKey != nil || gateway.environments.hasFailover
        )

        let encoder = TaskEncoder(request: request, backend: backend, now: now)
        try encoder.checkQueue(of: submission.call)
        let messages = encoder.needsApp(entry.task) ? nil : try await encode(submission, as: entry, attempt: 1)
        entry.queue = try messages?.queue ?? encoder.queue(of: submission.call)
        return PreparedTask(submission: submission, entry: entry, messages: messages)
    }

    /// Builds the task's messages, and rejects a name that no worker of its queue has registered.
    func encode(
        _ submission: TaskSubmission,
        as entry: TaskLedger.Entry,
        attempt: Int
    ) async throws -> TaskMessages {
        let backend = try gateway.tasks.backend(named: entry.environment)
        let encoder = TaskEncoder(request: request, backend: backend, now: now)
        let messages = try await encoder.encode(submission, as: entry, attempt: attempt)

        let isTaskOfApp = backend.appDefines(task: entry.task)
        if !isTaskOfApp, let names = backend.registered, await !names.admit(entry.task, in: messages.queue) {
            throw unknownTask(submission, among: names.all)
        }
        return messages
    }

    /// The response to an unregistered name. It suggests only a task that the client may send.
    private func unknownTask(_ submission: TaskSubmission, among names: [String]) -> Problem {
        var detail = "no worker of its queue has registered the task \(submission.call.name)"
        if names.contains(submission.call.name) {
            detail += "; send it to another queue"
        } else if let similar = Suggestion.nearest(to: submission.call.name, among: names) {
            var suggested = TaskSubmission(call: TaskCall(similar))
            let isAllowed = (try? gateway.access.authorize(&suggested, of: request)) != nil
            if isAllowed { detail += "; did you mean \(similar)?" }
        }
        return Problem(.unknownTask, detail, pointer: "/task")
    }
}
