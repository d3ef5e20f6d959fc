import CeleryWorker
import ChardAMQP
import ChardIO
import ChardRedis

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
    private let now: Timestamp
    private var gateway: Gateway { request.gateway }
    private var ledger: TaskLedger { gateway.tasks.ledger }

    init(_ request: GatewayRequest) {
        self.request = request
        now = Timestamp(microsecondsSince1970: request.gateway.site.clock.wallTime)
    }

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
        var admission: TaskLedger.Admission
        do {
            admission = try await admit(tasks.map(\.entry), key)
        } catch let error as RedisError {
            // Redis may still run the script that has timed out.
            await abandon(tasks, key, after: error)
            throw error
        }
        guard let attempt = admission.attempt else { return (admission.records, true) }
        do {
            try await publish(tasks, as: &admission.records, attempt: attempt, key: key)
        } catch {
            await abandon(tasks, key, after: error)
            throw Self.problem(for: error)
        }
        if let key { try await confirm(admission, key) }
        gateway.tasks.countSent(tasks.count, by: request.client.name)
        return (admission.records, attempt > 1)
    }

    private static let overtaken = Problem(
        .unavailable,
        "a concurrent request with this key has interfered; try again",
        retryAfter: .seconds(1)
    )

    private func confirm(_ admission: TaskLedger.Admission, _ key: IdempotencyKey) async throws(Problem) {
        let (ledger, client) = (ledger, request.client.name)
        guard let isConfirmed = try? await ledger.confirm(admission, key: key, client: client) else {
            return ledger.repairs.add { _ = try await ledger.confirm(admission, key: key, client: client) }
        }
        if !isConfirmed { throw Self.overtaken }
    }

    private func abandon(_ tasks: [Prepared], _ key: IdempotencyKey?, after error: any Error) async {
        let (ledger, ids, client, limits) = (ledger, tasks.map(\.entry.id), request.client.name, limits)
        let repair: Repairs.Repair = { try await ledger.abandon(ids, key: key, client: client, limits: limits) }
        // The response must not wait for Redis a second time.
        guard !(error is RedisError) else { return ledger.repairs.add(repair) }
        do { try await repair() } catch { ledger.repairs.add(repair) }
    }

    private var limits: String { gateway.limits.argument(for: request.client) }

    private func prepare(_ body: CeleryValue) async throws -> Prepared {
        var submission = try TaskSubmission(body, now: now)
        try gateway.access.authorize(&submission, of: request)
        if let url = submission.webhook { try gateway.webhooks.check(url, of: request) }
        let backend = try gateway.tasks.backend(named: gateway.environments.route(submission, of: request).name)
        if let outage = backend.outage { throw outage }
        let delay = submission.delay(from: now)
        let isGuarded = request.idempotencyKey != nil || delay > .zero || gateway.environments.hasFailover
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
        var detail = "no worker of its queue has registered the task \(submission.call.name)"
        if names.contains(submission.call.name) {
            detail += "; send it to another queue"
        } else if let near = Suggestion.nearest(to: submission.call.name, among: names) {
            var other = TaskSubmission(call: TaskCall(near))
            if (try? gateway.access.authorize(&other, of: request)) != nil { detail += "; did you mean \(near)?" }
        }
        return Problem(.unknownTask, detail, pointer: "/task")
    }

    /// Waits while another request with the same key is publishing, so that workers without the gate, such as Celery's
    /// own, see a second message only after a fault.
    private func admit(_ entries: [TaskLedger.Entry], _ key: IdempotencyKey?) async throws -> TaskLedger.Admission {
        let deadline = gateway.site.clock.now.advanced(by: ledger.lease + .milliseconds(500))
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
                guard gateway.site.clock.now < deadline else {
                    let detail = "another request with this Idempotency-Key is in progress; try again"
                    throw Problem(.conflict, detail, retryAfter: .seconds(1))
                }
                try await gateway.site.clock.sleep(for: pause)
                pause = min(pause * 2, .milliseconds(200))
            }
        }
    }

    private func publish(
        _ tasks: [Prepared],
        as records: inout [TaskRecord],
        attempt: Int,
        key: IdempotencyKey?
    ) async throws {
        var groups: OrderedDictionary<String, [Prepared]> = [:]
        var hooks: [(url: String, task: TaskRecord)] = []
        for (var task, record) in zip(tasks, records) {
            if attempt > 1 {
                (task.entry.id, task.entry.environment) = (record.id, record.environment)
                task.message = try encode(task.submission, task.entry, attempt: attempt)
            }
            groups[record.environment, default: []].append(task)
            if let url = task.submission.webhook { hooks.append((url, record)) }
        }
        if !hooks.isEmpty { try await gateway.webhooks.register(hooks, of: request.client) }
        for (environment, group) in groups {
            let backend = try gateway.tasks.backend(named: environment)
            let unsent = attempt > 1 ? try await withoutState(group, in: backend) : group
            guard !unsent.isEmpty else { continue }
            do throws(AMQPError) {
                if attempt > 1, let outage = backend.outage { throw outage }
                try await backend.publish(unsent.map(\.message))
            } catch {
                guard backend.outage != nil, let moved = try await reroute(unsent, from: backend, attempt: attempt)
                else { throw error }
                try await publish(moved: moved, token: tasks[0].entry.id, key: key)
                let places = Dictionary(uniqueKeysWithValues: moved.map { ($0.entry.id, $0.entry.environment) })
                for index in records.indices {
                    records[index].environment = places[records[index].id] ?? records[index].environment
                }
            }
        }
    }

    /// A task with a state has reached a worker, although its publish was not confirmed.
    private func withoutState(_ tasks: [Prepared], in backend: TaskBackend) async throws -> [Prepared] {
        zip(tasks, try await backend.states(of: tasks.map(\.entry.id))).filter { $1 == nil }.map(\.0)
    }

    /// Withdraws tasks from an environment whose broker is unavailable, and encodes them for the next route. Those that a
    /// worker has received there are left out.
    ///
    /// - Returns: Nil unless every task can fail over.
    private func reroute(_ tasks: [Prepared], from backend: TaskBackend, attempt: Int) async throws -> [Prepared]? {
        var rerouted: [Prepared] = []
        for var task in tasks {
            guard let next = gateway.environments.fallback(for: task.submission, of: request, from: backend.name)
            else { return nil }
            task.entry.environment = next
            task.message = try encode(task.submission, task.entry, attempt: attempt)
            task.entry.queue = task.message.queue
            rerouted.append(task)
        }
        var withdrawn: [Prepared] = []
        for task in try await withoutState(rerouted, in: backend) {
            let last = SendAttempt(number: attempt, lifetime: task.entry.lifetime)
            if try await backend.withdraw(task.entry.id, upTo: last) { withdrawn.append(task) }
        }
        return withdrawn
    }

    private func publish(moved tasks: [Prepared], token: String, key: IdempotencyKey?) async throws {
        guard try await ledger.move(tasks.map(\.entry), token: token, key: key, client: request.client.name) else {
            throw Self.overtaken
        }
        for (environment, group) in Dictionary(grouping: tasks, by: \.entry.environment) {
            try await gateway.tasks.backend(named: environment).publish(group.map(\.message))
        }
    }

    private static func problem(for error: any Error) -> any Error {
        guard let error = error as? AMQPError, error.code == .channelClosed(406), error.reason.contains("message size")
        else { return error }
        return Problem(.tooLarge, "the task is larger than the broker's limit for a message")
    }
}
