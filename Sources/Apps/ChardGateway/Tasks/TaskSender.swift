import CeleryWorker
import ChardIO
import ChardPython
import ChardRedis
import ChardStores

/// Sends the tasks of one request: authorize, route, encode, admit and record, publish, record the confirm.
///
/// A task that the app encodes is encoded after its admission.
struct TaskSender {
    /// An authorized and routed task.
    private struct Prepared {
        var submission: TaskSubmission
        var entry: TaskLedger.Entry
        /// Nil until the admission if the app builds the messages.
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

    /// Returns when the broker has confirmed the tasks.
    ///
    /// - Returns: The tasks, and whether an earlier request with the same idempotency key created them.
    func send(_ bodies: [CeleryValue], isBatch: Bool) async throws -> (records: [TaskRecord], isRepeat: Bool) {
        var tasks: [Prepared] = []
        for (index, body) in bodies.enumerated() {
            do {
                tasks.append(try await prepare(body))
            } catch {
                throw Self.located(error, at: isBatch ? index : nil)
            }
        }

        let key = request.idempotencyKey.map { IdempotencyKey($0, body: request.body) }
        var admission: TaskLedger.Admission
        do {
            admission = try await admit(tasks.map(\.entry), key: key)
        } catch let error as RedisError {
            // Redis may still run the script that has timed out.
            await abandon(tasks, key: key, after: error)
            throw error
        }
        guard let attempt = admission.attempt else { return (records: admission.records, isRepeat: true) }

        let unsent: [Prepared]
        do {
            unsent = try await complete(tasks, as: admission.records, attempt: attempt, key: key, isBatch: isBatch)
        } catch {
            await abandon(tasks, key: key, after: error, isUnsent: true)
            throw error
        }

        do {
            try await register(tasks, as: admission.records)
            try await publish(unsent, as: &admission.records, attempt: attempt, token: tasks[0].entry.id, key: key)
        } catch {
            await abandon(tasks, key: key, after: error)
            throw Self.problem(for: error)
        }

        if let key { try await confirm(admission, key: key) }
        gateway.tasks.countSent(tasks.count, by: request.client.name)
        return (records: admission.records, isRepeat: attempt > 1)
    }

    /// Points a problem at the task of a batch that caused it. The index is nil outside a batch.
    private static func located(_ error: any Error, at index: Int?) -> any Error {
        guard let index, var problem = Problem(converting: error) else { return error }
        problem.pointer = "/tasks/\(index)"
        return problem
    }

    private static let keyTakenOver = Problem(
        .unavailable,
        "a concurrent request with this key has interfered; try again",
        retryAfter: .seconds(1)
    )

    /// Records the broker's confirm. If Redis is unavailable, the request succeeds and the record is repaired later.
    private func confirm(_ admission: TaskLedger.Admission, key: IdempotencyKey) async throws(Problem) {
        let client = request.client.name
        guard let isConfirmed = try? await ledger.confirm(admission, key: key, client: client) else {
            ledger.repairs.add { [ledger] in _ = try await ledger.confirm(admission, key: key, client: client) }
            return
        }
        if !isConfirmed { throw Self.keyTakenOver }
    }

    /// Undoes the admission, now or when Redis is available again.
    private func abandon(
        _ tasks: [Prepared],
        key: IdempotencyKey?,
        after error: any Error,
        isUnsent: Bool = false
    ) async {
        let ids = tasks.map(\.entry.id)
        let client = request.client.name
        let repair: Repairs.Repair = { [ledger, limits] in
            try await ledger.abandon(ids, key: key, client: client, limits: limits, isUnsent: isUnsent)
        }

        // The response must not wait for Redis a second time.
        guard !(error is RedisError) else { return ledger.repairs.add(repair) }
        do {
            try await repair()
        } catch {
            ledger.repairs.add(repair)
        }
    }

    private var limits: String { request.client.limits.argument }

    private func prepare(_ body: CeleryValue) async throws -> Prepared {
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
        let encoder = TaskEncoder(request: request, backend: backend, now: now)
        let messages = try await encoder.encode(submission, entry, attempt: attempt)

        let isTaskOfApp = backend.app?.description?.tasks.contains(entry.task) == true
        if !isTaskOfApp, let names = backend.registered, await !names.accepts(entry.task, in: messages.queue) {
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

    /// Records the tasks, or throws the reason why the client may not send them.
    ///
    /// It waits while another request with the same key is publishing. Workers that do not deduplicate messages, such
    /// as Celery's own, therefore see a second message only after a fault.
    private func admit(_ entries: [TaskLedger.Entry], key: IdempotencyKey?) async throws -> TaskLedger.Admission {
        let deadline = gateway.context.clock.now.advanced(by: ledger.lease + .milliseconds(500))
        var hasSwept = false
        var delay = Duration.milliseconds(5)
        while true {
            switch try await ledger.admit(entries, key: key, client: request.client.name, limits: limits) {
            case .admitted(let admission):
                return admission
            case .limited(let limit, let retryAfter):
                let client = request.client
                guard limit == .tasksInFlight, !hasSwept,
                    try await gateway.limits.releaseEndedTasks(of: client, in: gateway)
                else { throw limit.problem(for: client, retryAfter: retryAfter) }
                hasSwept = true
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
                try await gateway.context.clock.sleep(for: delay)
                delay = min(delay * 2, .milliseconds(200))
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
        var hasMoved = false
        for (index, record) in records.enumerated() where !received.contains(record.id) {
            var task = tasks[index]
            task.entry.id = record.id
            task.entry.environment = record.environment
            if attempt > 1 || task.messages == nil {
                do {
                    task.messages = try await encode(task.submission, task.entry, attempt: attempt)
                } catch {
                    throw Self.located(error, at: isBatch ? index : nil)
                }
            }
            if let queue = task.messages?.queue, queue != task.entry.queue {
                task.entry.queue = queue
                hasMoved = true
            }
            unsent.append(task)
        }

        // A purge of a queue releases its tasks in flight, so the ledger must have the queue that the app has chosen.
        if hasMoved, request.client.limits.maxInFlight != nil {
            try await move(unsent, token: tasks[0].entry.id, key: key)
        }
        return unsent
    }

    /// Stores the tasks' webhooks and expiry checks, which must exist before a task can end.
    private func register(_ tasks: [Prepared], as records: [TaskRecord]) async throws {
        let hooks = zip(tasks, records).compactMap { task, record in
            task.submission.webhook.map { (url: $0, task: record) }
        }
        if !hooks.isEmpty { try await gateway.webhooks.register(hooks, of: request.client) }

        let lifetimes = zip(records, tasks).map { record, task in (id: record.id, lifetime: task.entry.lifetime) }
        try await gateway.tasks.expiry.add(lifetimes, of: request.client.name)
    }

    /// Publishes the tasks to their environments. A failover changes their environments in `records`.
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
                try await publish(rerouted: moved, updating: &records)
            }
        }
    }

    private func publish(rerouted tasks: [Prepared], updating records: inout [TaskRecord]) async throws {
        for (environment, group) in Dictionary(grouping: tasks, by: \.entry.environment) {
            try await gateway.tasks.backend(named: environment).publish(group.compactMap(\.messages))
        }

        let environmentByID = Dictionary(uniqueKeysWithValues: tasks.map { ($0.entry.id, $0.entry.environment) })
        for index in records.indices {
            if let environment = environmentByID[records[index].id] { records[index].environment = environment }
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
            task.messages = messages
            task.entry.queue = messages.queue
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

    /// Records the tasks' new environments and queues.
    private func move(_ tasks: [Prepared], token: String, key: IdempotencyKey?) async throws {
        guard try await ledger.move(tasks.map(\.entry), token: token, key: key, client: request.client.name) else {
            throw Self.keyTakenOver
        }
    }

    private static func problem(for error: any Error) -> any Error {
        guard let error = error as? BrokerError, error.kind == .tooLarge else { return error }
        return Problem(.tooLarge, "the task is larger than the broker's limit for a message")
    }
}
