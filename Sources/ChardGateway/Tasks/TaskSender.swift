import CeleryWorker
import ChardAMQP
import ChardIO

/// Sends the tasks of one request: authorize, route, encode, admit and record, publish, record the confirm.
struct TaskSender {
    private struct Prepared {
        var submission: TaskSubmission
        var entry: TaskLedger.Entry
        var message: EncodedTask
    }

    /// Far below AMQP's frame size. A larger header frame would make the broker close the connection.
    private static let maxHeaderBytes = 32 << 10

    private let request: GatewayRequest
    private let now = Timestamp(microsecondsSince1970: WallClock.microseconds)
    private var gateway: Gateway { request.gateway }
    private var ledger: TaskLedger { gateway.tasks.ledger }

    init(_ request: GatewayRequest) { self.request = request }

    /// - Returns: The tasks, and whether an earlier request with the same idempotency key created them.
    func send(_ bodies: [CeleryValue], isBatch: Bool) async throws -> (records: [TaskRecord], isRepeat: Bool) {
        var tasks: [Prepared] = []
        for (index, body) in bodies.enumerated() {
            do {
                tasks.append(try await prepare(body))
            } catch {
                guard isBatch, var problem = error as? Problem ?? (error as? any ProblemConvertible)?.problem else {
                    throw error
                }
                problem.pointer = "/tasks/\(index)"
                throw problem
            }
        }
        let key = request.idempotencyKey.map { IdempotencyKey($0, body: request.body) }
        let admission = try await admit(tasks.map(\.entry), key)
        guard let attempt = admission.attempt else { return (admission.records, true) }
        do {
            try await publish(tasks, as: admission.records, attempt: attempt)
        } catch {
            // If this fails too, the records expire, and a retry with the key takes over when the lease has ended.
            try? await ledger.abandon(admission, key: key, client: request.client.name, limits: limits)
            throw Self.problem(for: error)
        }
        // If Redis is unavailable now, a retry publishes again, and the worker discards that message.
        if let key, (try? await ledger.confirm(admission, key: key, client: request.client.name)) == false {
            throw Problem(
                .unavailable,
                "a concurrent request with this key has failed; try again",
                retryAfter: .seconds(1)
            )
        }
        gateway.tasks.countSent(tasks.count, by: request.client.name)
        return (admission.records, attempt > 1)
    }

    private var limits: String { gateway.limits.argument(for: request.client) }

    private func prepare(_ body: CeleryValue) async throws -> Prepared {
        var submission = try TaskSubmission(body, now: now)
        try gateway.access.authorize(&submission, of: request)
        if let url = submission.webhook { try gateway.webhooks.check(url, of: request) }
        let backend = try gateway.tasks.backend(named: gateway.environments.route(submission, of: request).name)
        if let outage = backend.outage { throw outage }
        let delay = submission.delay(from: now)
        let isGuarded = request.idempotencyKey != nil || delay > .zero
        var entry = TaskLedger.Entry(
            id: isGuarded ? SendAttempt.makeTaskID() : TaskID.make(),
            task: submission.call.name,
            environment: backend.name,
            lifetime: ledger.retention + delay,
            due: now.advanced(by: delay)
        )
        let message = try encode(submission, entry, attempt: 1)
        entry.queue = message.queue
        if let names = backend.registered, await !names.accepts(entry.task, in: message.queue) {
            throw unknownTask(submission, among: names.all)
        }
        return Prepared(submission: submission, entry: entry, message: message)
    }

    private func encode(_ submission: TaskSubmission, _ entry: TaskLedger.Entry, attempt: Int) throws -> EncodedTask {
        var call = submission.call
        call.options.id = entry.id
        // Waiting, webhooks and the limit on tasks in flight all need a stored end.
        call.options.ignoreResult = false
        if let expires = call.options.expires {
            // Without a TTL in the broker, which would drop the message unseen. A worker stores REVOKED instead.
            call.options.headers["expires"] = .string(now.advanced(by: expires).iso)
            call.options.expires = nil
        }
        var headers = request.taskHeaders
        if SendAttempt.guards(entry.id) {
            headers.append((SendAttempt.header, SendAttempt(number: attempt, lifetime: entry.lifetime).text))
        }
        let celery = try gateway.tasks.backend(named: entry.environment).celery
        let task: EncodedTask
        do { task = try celery.outgoing(call, textHeaders: headers) } catch { throw Problem(.invalid, "\(error)") }
        guard task.message.properties.count <= Self.maxHeaderBytes else {
            throw Problem(.tooLarge, "the task's headers are larger than \(Self.maxHeaderBytes) bytes")
        }
        guard task.queue.utf8.count <= 255 else { throw Problem(.invalid, "the queue's name is longer than 255 bytes") }
        return task
    }

    /// Suggests only a task that the client may send.
    private func unknownTask(_ submission: TaskSubmission, among names: [String]) -> Problem {
        var detail = "no worker has registered the task \(submission.call.name)"
        if let near = Suggestion.nearest(to: submission.call.name, among: names) {
            var other = TaskSubmission(call: TaskCall(near))
            if (try? gateway.access.authorize(&other, of: request)) != nil { detail += "; did you mean \(near)?" }
        }
        return Problem(.unknownTask, detail, pointer: "/task")
    }

    /// Waits while another request with the same key is publishing, so that workers without the gate, such as Celery's
    /// own, see a second message only after a crash.
    private func admit(_ entries: [TaskLedger.Entry], _ key: IdempotencyKey?) async throws -> TaskLedger.Admission {
        let deadline = MonotonicTime.now.advanced(by: ledger.lease + .milliseconds(500))
        var hasMadeRoom = false
        var pause = Duration.milliseconds(5)
        while true {
            switch try await ledger.admit(entries, key: key, client: request.client.name, limits: limits) {
            case .admitted(let admission): return admission
            case .limited(let reason, let wait):
                guard !hasMadeRoom, try await gateway.limits.makeRoom(after: reason, for: request.client, in: gateway)
                else {
                    throw gateway.limits.problem(reason, retryAfter: wait, client: request.client)
                }
                hasMadeRoom = true
            case .mismatch:
                throw Problem(
                    .keyReused,
                    "the Idempotency-Key was used with a different body; use a new key for a new task"
                )
            case .busy:
                guard MonotonicTime.now < deadline else {
                    let detail = "another request with this Idempotency-Key is in progress; try again"
                    throw Problem(.conflict, detail, retryAfter: .seconds(1))
                }
                try await Task.sleep(for: pause)
                pause = min(pause * 2, .milliseconds(200))
            }
        }
    }

    private func publish(_ tasks: [Prepared], as records: [TaskRecord], attempt: Int) async throws {
        var messages: OrderedDictionary<String, [EncodedTask]> = [:]
        var hooks: [(url: String, task: TaskRecord)] = []
        for (var task, record) in zip(tasks, records) {
            if attempt > 1 {
                (task.entry.id, task.entry.environment) = (record.id, record.environment)
                task.message = try encode(task.submission, task.entry, attempt: attempt)
            }
            messages[record.environment, default: []].append(task.message)
            if let url = task.submission.webhook { hooks.append((url, record)) }
        }
        if !hooks.isEmpty { try await gateway.webhooks.register(hooks, of: request.client) }
        for (environment, tasks) in messages { try await gateway.tasks.backend(named: environment).publish(tasks) }
    }

    private static func problem(for error: any Error) -> any Error {
        guard let error = error as? AMQPError, error.code == .channelClosed(406), error.reason.contains("message size")
        else { return error }
        return Problem(.tooLarge, "the task is larger than the broker's limit for a message")
    }
}
