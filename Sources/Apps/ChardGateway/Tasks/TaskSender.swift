import CeleryWorker
import ChardIO
import ChardPython
import ChardRedis
import ChardStores

/// Sends the tasks of one request: authorize, route, encode, admit and record, publish, record the confirm.
///
/// A task that the app encodes is encoded after its admission.
struct TaskSender {
    private struct Prepared {
        var submission: TaskSubmission
        var entry: TaskLedger.Entry
        var messages: TaskMessages?
    }

    private let request: GatewayRequest
    private let now: Timestamp
    private var gateway: Gateway { request.gateway }
    private var ledger: TaskLedger { gateway.tasks.ledger }

    init(_ request: GatewayRequest) {
        self.request = request
        now = Timestamp(microsecondsSince1970: request.gateway.context.clock.wallTime)
    }

    /// - Returns: The tasks, and whether an earlier request with the same idempotency key created them.
    func send(_ bodies: [CeleryValue], isBatch: Bool) async throws -> (records: [TaskRecord], isRepeat: Bool) {
        var tasks: [Prepared] = []
        for (index, body) in bodies.enumerated() {
            do { tasks.append(try await prepare(body)) } catch { throw Self.located(error, at: isBatch ? index : nil) }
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
        let unsent: [Prepared]
        do {
            unsent = try await complete(tasks, as: admission.records, attempt: attempt, key: key, isBatch: isBatch)
        } catch {
            await abandon(tasks, key, after: error, isUnsent: true)
            throw error
        }
        do {
            try await register(tasks, as: admission.records)
            try await publish(unsent, as: &admission.records, attempt: attempt, token: tasks[0].entry.id, key: key)
        } catch {
            await abandon(tasks, key, after: error)
            throw Self.problem(for: error)
        }
        if let key { try await confirm(admission, key) }
        gateway.tasks.countSent(tasks.count, by: request.client.name)
        return (admission.records, attempt > 1)
    }

    private static func located(_ error: any Error, at index: Int?) -> any Error {
        guard let index, var problem = error as? Problem ?? (error as? any ProblemConvertible)?.problem else {
            return error
        }
        problem.pointer = "/tasks/\(index)"
        return problem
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

    private func abandon(
        _ tasks: [Prepared],
        _ key: IdempotencyKey?,
        after error: any Error,
        isUnsent: Bool = false
    ) async {
        let (ledger, ids, client, limits) = (ledger, tasks.map(\.entry.id), request.client.name, limits)
        let repair: Repairs.Repair = {
            try await ledger.abandon(ids, key: key, client: client, limits: limits, isUnsent: isUnsent)
        }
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
        var entry = TaskLedger.Entry(
            id: SendAttempt.makeTaskID(),
            task: submission.call.name,
            environment: backend.name,
            lifetime: ledger.retention + delay,
            due: now.advanced(by: delay),
            hasAttempts: request.idempotencyKey != nil || gateway.environments.hasFailover
        )
        let encoder = TaskEncoder(request: request, backend: backend, now: now)
        try encoder.checkQueue(of: submission.call)
        let messages = encoder.needsApp(entry.task) ? nil : try await encode(submission, entry, attempt: 1)
        entry.queue = try messages?.queue ?? encoder.queue(of: submission.call)
        return Prepared(submission: submission, entry: entry, messages: messages)
    }

    private func encode(
        _ submission: TaskSubmission,
        _ entry: TaskLedger.Entry,
        attempt: Int
    ) async throws -> TaskMessages {
        let backend = try gateway.tasks.backend(named: entry.environment)
        let messages = try await TaskEncoder(request: request, backend: backend, now: now).encode(
            submission,
            entry,
            attempt: attempt
        )
        if backend.app?.description?.tasks.contains(entry.task) != true, let names = backend.registered,
            await !names.accepts(entry.task, in: messages.queue)
        {
            throw unknownTask(submission, among: names.all)
        }
        return messages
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
        let deadline = gateway.context.clock.now.advanced(by: ledger.lease + .milliseconds(500))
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
                guard gateway.context.clock.now < deadline else {
                    let detail = "another request with this Idempotency-Key is in progress; try again"
                    throw Problem(.conflict, detail, retryAfter: .seconds(1))
                }
                try await gateway.context.clock.sleep(for: pause)
                pause = min(pause * 2, .milliseconds(200))
            }
        }
    }

    /// Gives the tasks their recorded IDs and their messages, and leaves out those that have reached a worker.
    private func complete(
        _ tasks: [Prepared],
        as records: [TaskRecord],
        attempt: Int,
        key: IdempotencyKey?,
        isBatch: Bool
    ) async throws -> [Prepared] {
        let received = attempt > 1 ? try await self.received(records) : []
        var unsent: [Prepared] = []
        var hasMoved: Bool = false
        for (index, record) in records.enumerated() where !received.contains(record.id) {
            var task = tasks[index]
            (task.entry.id, task.entry.environment) = (record.id, record.environment)
            if attempt > 1 || task.messages == nil {
                do { task.messages = try await encode(task.submission, task.entry, attempt: attempt) } catch {
                    throw Self.located(error, at: isBatch ? index : nil)
                }
            }
            if let queue = task.messages?.queue, queue != task.entry.queue {
                task.entry.queue = queue
                hasMoved = true
            }
            unsent.append(task)
        }
        // A purge of the queue releases the tasks in flight.
        if hasMoved, request.client.limits.maxInFlight != nil {
            try await move(unsent, token: tasks[0].entry.id, key: key)
        }
        return unsent
    }

    private func register(_ tasks: [Prepared], as records: [TaskRecord]) async throws {
        let hooks = zip(tasks, records).compactMap { task, record in
            task.submission.webhook.map { (url: $0, task: record) }
        }
        if !hooks.isEmpty { try await gateway.webhooks.register(hooks, of: request.client) }
        try await gateway.tasks.expiry.add(
            zip(records, tasks).map { ($0.id, $1.entry.lifetime) },
            of: request.client.name
        )
    }

    private func publish(
        _ tasks: [Prepared],
        as records: inout [TaskRecord],
        attempt: Int,
        token: String,
        key: IdempotencyKey?
    ) async throws {
        for (environment, unsent) in OrderedDictionary(grouping: tasks, by: \.entry.environment) {
            let backend = try gateway.tasks.backend(named: environment)
            do throws(BrokerError) {
                if attempt > 1, let outage = backend.outage { throw outage }
                try await backend.publish(unsent.compactMap(\.messages))
            } catch {
                guard backend.outage != nil, let moved = try await reroute(unsent, from: backend, attempt: attempt)
                else { throw error }
                try await move(moved, token: token, key: key)
                for (environment, group) in Dictionary(grouping: moved, by: \.entry.environment) {
                    try await gateway.tasks.backend(named: environment).publish(group.compactMap(\.messages))
                }
                let places = Dictionary(uniqueKeysWithValues: moved.map { ($0.entry.id, $0.entry.environment) })
                for index in records.indices {
                    records[index].environment = places[records[index].id] ?? records[index].environment
                }
            }
        }
    }

    /// The tasks that have reached a worker, although their publish was not confirmed. A custom state does not show that,
    /// because an app may store one while it sends.
    private func received(_ records: [TaskRecord]) async throws -> Set<String> {
        var ids: Set<String> = []
        for (environment, group) in Dictionary(grouping: records, by: \.environment) {
            let backend = try gateway.tasks.backend(named: environment)
            for (record, meta) in zip(group, try await backend.states.current(group)) {
                guard let state = meta?.status, state != .pending else { continue }
                if case .custom = state, backend.app != nil { continue }
                ids.insert(record.id)
            }
        }
        return ids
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
            let messages = try await encode(task.submission, task.entry, attempt: attempt)
            (task.messages, task.entry.queue) = (messages, messages.queue)
            rerouted.append(task)
        }
        var withdrawn: [Prepared] = []
        let records = tasks.map {
            TaskRecord(id: $0.entry.id, task: $0.entry.task, environment: backend.name, created: 0)
        }
        let received = try await received(records)
        for task in rerouted where !received.contains(task.entry.id) {
            let last = SendAttempt(number: attempt, lifetime: task.entry.lifetime)
            if try await backend.withdraw(task.entry.id, upTo: last) { withdrawn.append(task) }
        }
        return withdrawn
    }

    private func move(_ tasks: [Prepared], token: String, key: IdempotencyKey?) async throws {
        guard try await ledger.move(tasks.map(\.entry), token: token, key: key, client: request.client.name) else {
            throw Self.overtaken
        }
    }

    private static func problem(for error: any Error) -> any Error {
        guard let error = error as? BrokerError, error.kind == .tooLarge
        else { return error }
        return Problem(.tooLarge, "the task is larger than the broker's limit for a message")
    }
}
